package doctor

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"
)

const (
	handshakeWithin = time.Second
	// Of a file above maxProxyFile, only the size is compared.
	maxProxyFile = 1 << 20
)

func gatherProxies(subjects []ProxySubject) map[string]Proxy {
	all := make(map[string]Proxy)
	for _, s := range subjects {
		all[s.Service] = Proxy{Expiry: servedCertificates(s.Ports), Files: readProxyFiles(s.Dirs)}
	}
	return all
}

// servedCertificates omits the ports that do not speak TLS.
func servedCertificates(ports []netip.AddrPort) map[uint16]time.Time {
	var mu sync.Mutex
	var asked sync.WaitGroup
	expiry := make(map[uint16]time.Time)
	for _, at := range ports[:min(len(ports), maxProxyPorts)] {
		asked.Go(func() {
			// The callback sees the certificate even if the server then refuses a client without one.
			unverified := &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(s tls.ConnectionState) error {
				mu.Lock()
				defer mu.Unlock()
				expiry[at.Port()] = s.PeerCertificates[0].NotAfter
				return nil
			}}
			if conn, err := tls.DialWithDialer(&net.Dialer{Timeout: handshakeWithin}, "tcp", at.String(), unverified); err == nil {
				conn.Close()
			}
		})
	}
	asked.Wait()
	return expiry
}

// readProxyFiles returns nil unless it has read every file, because a missing one would count as a difference.
func readProxyFiles(dirs []string) map[string]ProxyFile {
	files := make(map[string]ProxyFile)
	for _, dir := range dirs {
		err := filepath.WalkDir(dir+"/", func(path string, _ fs.DirEntry, err error) error {
			info, statErr := os.Stat(path)
			switch {
			case err != nil, statErr != nil, !info.Mode().IsRegular(): // a link may lead nowhere
				return err
			case len(files) >= maxProxyFiles:
				return errors.New("too many files")
			case info.Size() > maxProxyFile:
				files[path] = ProxyFile{Digest: uint64(info.Size())}
				return nil
			}
			content, err := os.ReadFile(path)
			sum := sha256.Sum256(content)
			files[path] = ProxyFile{Digest: binary.BigEndian.Uint64(sum[:]), Expiry: firstExpiry(content)}
			return err
		})
		if err != nil {
			return nil
		}
	}
	return files
}

func firstExpiry(content []byte) time.Time {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return cert.NotAfter
		}
	}
	return time.Time{}
}
