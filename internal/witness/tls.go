package witness

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

// tlsDir is the folder of a witness's directory that stands for the tls block of a node.
const tlsDir = "tls"

// loadTLS reads the certificate that the witness with this directory shows to all clusters, and
// the authority that it demands of one; cluster is "" for one that it is about to join. It
// returns nil if there is neither.
func loadTLS(root, cluster string) (*pki.External, error) {
	missing := func(path string) bool { _, err := os.Lstat(path); return errors.Is(err, fs.ErrNotExist) }
	dir := filepath.Join(root, tlsDir)
	ca, cert := filepath.Join(dir, "ca-"+cluster+".pem"), filepath.Join(dir, "cert.pem")
	if missing(ca) {
		if missing(cert) {
			return nil, nil
		}
		ca = ""
	}
	return pki.LoadExternal(ca, cert, filepath.Join(dir, "key.pem"))
}
