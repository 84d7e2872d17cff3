package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// LoadTLS reads the files of a tls block, and checks that they are good now for the node of
// that name. It returns nil without a block.
func LoadTLS(files config.TLS, name string) (*pki.External, error) {
	e, err := pki.LoadExternal(files.CA, files.Cert, files.Key)
	if err == nil {
		err = e.Check(name, time.Now())
	}
	if err != nil {
		return nil, api.WithHint(fmt.Errorf("tls: %w", err), "cert must be valid, signed by ca and issued for the name "+name+", and key must have mode 600; see docs/security.md")
	}
	return e, nil
}

// ReadSecretFile reads the secret_file of a configuration; its errors say what to do.
func ReadSecretFile(path string) (pki.Secret, error) {
	secret, err := pki.ReadSecretFile(path)
	switch {
	case err == nil:
		return secret, nil
	case errors.Is(err, pki.ErrOpenPermissions):
		return secret, api.WithHint(err, "chmod 600 "+path)
	case errors.Is(err, fs.ErrPermission):
		return secret, err
	}
	return secret, api.WithHint(err, "copy the file from another node or, on the first node, create it with: raftvip secret new "+path)
}
