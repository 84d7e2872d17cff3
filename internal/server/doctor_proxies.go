package server

import (
	"net/netip"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/placement"
)

// proxySubjects lists this node's tracked proxies. A connection to a virtual address would reach the owner, so only
// an owner of all groups makes one. A site that has turned the knocks off gets no connection at all.
func (srv *Server) proxySubjects(ownsAll bool) (all []doctor.ProxySubject) {
	file, known := srv.file(), srv.Node.LastKnownState()
	connects := !settings.Node{Cluster: known.Settings, File: file}.NoKnock().Is
	for _, name := range srv.trackedServices() {
		dirs, isProxy := srv.Services.ProxyDirs(name)
		if !isProxy {
			continue
		}
		s := doctor.ProxySubject{Service: name, Dirs: dirs}
		for _, p := range srv.Services.Listening() {
			isHere := ownsAll || !placement.IsVirtual(p.Addr, file, known)
			if p.Service == name && connects && isHere {
				s.Ports = append(s.Ports, netip.AddrPortFrom(p.Addr, p.Number)) // Linux takes a wildcard for the loopback
			}
		}
		all = append(all, s)
	}
	return all
}
