package doctor

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

// This file compares what the tracked proxies of the nodes would serve.

const (
	// renewWithin is how soon a certificate must expire for a warning.
	renewWithin = 14 * 24 * time.Hour
	// maxProxyFiles and maxProxyPorts limit what is examined of one proxy, and maxNamed the files in one finding.
	maxProxyFiles, maxProxyPorts, maxNamed = 512, 32, 5
)

// A ProxySubject says where to examine a tracked proxy.
type ProxySubject struct {
	Service string
	// Dirs have its configuration.
	Dirs []string
	// Ports are those of its sockets that this node reaches itself.
	Ports []netip.AddrPort
}

// A Proxy is what a tracked proxy would serve. It has no key and no content of a file.
type Proxy struct {
	// Expiry has the end of the default certificate of each TLS port.
	Expiry map[uint16]time.Time `json:"expiry,omitempty"`
	// Files has the files of its configuration, by path. It is nil if they are too many, or cannot be listed.
	Files map[string]ProxyFile `json:"files,omitempty"`
}

// A ProxyFile stands for a file's content.
type ProxyFile struct {
	Digest uint64 `json:"digest"`
	// Expiry is the end of the file's first certificate, if it has one.
	Expiry time.Time `json:"expiry,omitzero"`
}

// proxies compares each node's proxies with those of the first other node that owns.
func (e *examination) proxies(now time.Time) {
	for _, m := range e.members {
		i := slices.IndexFunc(e.members, func(o numbered) bool { return o.Facts.Owns && o.ID != m.ID })
		if i < 0 {
			continue
		}
		owner := e.members[i]
		for _, service := range slices.Sorted(maps.Keys(m.Facts.Proxies)) {
			own, owners := m.Facts.Proxies[service], owner.Facts.Proxies[service]
			add := func(result Result, seen, do string) {
				e.add(Finding{Check: CheckService, Node: m.Name, Result: result, Seen: display.Clean(service + ": " + seen), Do: do})
			}
			for _, seen := range staleCertificates(own, owners, owner.Name, now) {
				add(Warn, seen, "install the new certificate on that node, and reload the service there")
			}
			if toldByPeer := m.Facts.Owns && m.number < owner.number; toldByPeer {
				continue
			}
			if differ := differingFiles(own, owners); len(differ) > 0 {
				add(OK, fmt.Sprintf("the configuration differs from that of %s in %s", owner.Name, someOf(differ)), "unless that is meant, copy the files, and reload the service")
			}
		}
	}
}

// staleCertificates describes the certificates with which a standby would serve worse than the owner. A port shows what
// the proxy has loaded. The files also show the certificates for other names, and those of a socket on a virtual address.
func staleCertificates(own, owners Proxy, owner string, now time.Time) (all []string) {
	isDue := func(end time.Time) bool { return end.Sub(now) < renewWithin }
	told := make(map[int64]bool)
	tell := func(what string, end, ownersEnd time.Time) {
		text := fmt.Sprintf("the certificate %s expires on %s", what, end.UTC().Format(time.DateOnly))
		if end.Before(now) {
			text = fmt.Sprintf("the certificate %s has expired on %s", what, end.UTC().Format(time.DateOnly))
		}
		if ownersEnd.After(end) {
			text += fmt.Sprintf("; that of %s lasts until %s", owner, ownersEnd.UTC().Format(time.DateOnly))
		}
		all, told[end.Unix()] = append(all, text), true
	}
	for _, port := range slices.Sorted(maps.Keys(own.Expiry)) {
		if end, ownersEnd := own.Expiry[port], owners.Expiry[port]; end.Before(now) || isDue(end) && !isDue(ownersEnd) {
			tell(fmt.Sprint("on port ", port), end, ownersEnd)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(own.Files)) { // one that is old on both nodes may be unused
		end, ownersEnd := own.Files[path].Expiry, owners.Files[path].Expiry
		if isBehind := !end.IsZero() && isDue(end) && !isDue(ownersEnd); isBehind && !told[end.Unix()] {
			tell("in "+path, end, ownersEnd)
		}
	}
	return all
}

// differingFiles names the files that differ, or that only one node has.
func differingFiles(a, b Proxy) (paths []string) {
	if a.Files == nil || b.Files == nil {
		return nil
	}
	both := maps.Clone(a.Files)
	maps.Copy(both, b.Files)
	for path := range both {
		if a.Files[path].Digest != b.Files[path].Digest {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

func someOf(names []string) string {
	if len(names) <= maxNamed {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamed], ", "), len(names)-maxNamed)
}
