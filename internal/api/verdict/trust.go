package verdict

import (
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// trust says what an operator has to do about the secret and the certificates.
func trust(j *judge) {
	f, here := j.facts, j.Node.Name
	if f.RotationWaits != "" {
		j.Add(rotationPending, "", "the old secret is still accepted, and no node can join: the rotation waits for %s", f.RotationWaits)
	}
	if f.SecretFileStale {
		p := j.Add(secretFileStale, here, "secret_file is out of date, so this node could not rejoin after losing its data directory")
		p.Fix = hint.Run("to update it, in a root shell, run", "raftvip secret show > "+f.File.Raft.SecretFile)
	}
	if f.CertificateFault != "" && !f.Certificate.Refused {
		j.Add(certInvalid, here, "the certificate of %s is not valid (%s)", here, f.CertificateFault)
	}
	j.expiry(here, f.Certificate)
	for _, m := range f.Members {
		if m.Name != here {
			j.expiry(m.Name, m.Certificate)
		}
	}
}

func (j *judge) expiry(node string, e pki.Expiry) {
	what := "the certificate of " + node
	if e.Authority {
		what = "the certificate authority of " + node
	}
	switch {
	case e.At.IsZero():
	case e.Refused:
		j.Add(certInvalid, node, "%s is not valid after %s, so that node can open no new connection", what, display.UTC(e.At))
	case j.now.After(e.At):
		j.Add(certExpiring, node, "%s expired at %s", what, display.UTC(e.At))
	default:
		j.Add(certExpiring, node, "%s expires at %s", what, display.UTC(e.At))
	}
}
