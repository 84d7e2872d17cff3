package e2e

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A siteKind is a way in which operators set a site up. Its web server answers with the name of its machine.
type siteKind struct {
	name string
	// flags are those of "raftvip init". With --vip, only keepalived gets the file.
	flags string
	// file returns keepalived's file for a machine.
	file func(machine int) vrrpFile
	// addresses are those that the clients use, by default documentedVIP. The first one defines the serving node.
	addresses []netip.Addr
	// members is 2 by default. A further machine of the lab is a client on the inside LAN.
	members int
	lab     netlab.Options
	// network is a script that adapts a machine's interfaces. hosts is what its name then resolves to.
	network string
	hosts   func(*netlab.Host) netip.Addr
	// migrates names the only machine that has left keepalived, or is "".
	migrates string
	// staysHybrid gives that machine "vrrp hybrid" and the flags instead of a migration and the check script.
	staysHybrid bool

	// joinsByName and listsPeers form the site with host names: by "join lb1", or by "peers" in the files.
	joinsByName, listsPeers bool
	// hasPrivateBackend puts a backend on the second LAN. keepalived advertises there too.
	hasPrivateBackend bool

	inCloud, hasBackends, hasRegister, hasLargeTables, isRedHat bool
}

var (
	secondVIP      = netip.MustParseAddr("192.0.2.20")
	insideVIP      = netip.MustParseAddr("10.98.0.1")
	ipv6VIP        = netip.MustParseAddr("2001:db8::10")
	furtherLANsVIP = netip.MustParseAddr("172.16.7.50")
	quickFlags     = "--vip 192.0.2.10/24 --service haproxy"

	haproxyGuideSite = &siteKind{name: "HAProxy's guide", file: guideFile}
	backendsSite     = &siteKind{name: "backends on the balancers", inCloud: true, hasBackends: true,
		flags: "--vip 192.0.2.10/24 --service nginx --cloud aws --check " + dayCheck,
		file: func(int) vrrpFile {
			return guideFile(0).with(func(f *vrrpFile) { f.check = curlCheck })
		}}
	twoLANsSite = &siteKind{name: "a sync group on two LANs", addresses: []netip.Addr{documentedVIP, insideVIP}, lab: netlab.Options{Nodes: 3, PeerNetwork: true},
		file: guideWith(func(f *vrrpFile) {
			f.weight, f.head = 0, "vrrp_sync_group BOTH {\ngroup {\nMAIN\nINSIDE\n}\n}\n" // keepalived ignores weights in a group
			f.instances = append(f.instances, vrrpInstance{"INSIDE", 52, "eth1", "10.98.0.1/24", ""})
		})}
	routersSite = &siteKind{name: "routers with one outside address", lab: netlab.Options{Nodes: 3, PeerNetwork: true},
		addresses: []netip.Addr{documentedVIP, insideVIP}, network: "ip address flush dev eth0 scope global",
		hosts: onSecondLAN,
		file: guideWith(func(f *vrrpFile) {
			f.instances[0] = vrrpInstance{"MAIN", 51, "eth1", "10.98.0.1/24\n192.0.2.10/24 dev eth0", "virtual_routes {\ndefault via 192.0.2.201 dev eth0\n}"}
		})}
	hostNamesSite = &siteKind{name: "two cards, joined by name", lab: netlab.Options{PeerNetwork: true}, hosts: onSecondLAN, joinsByName: true,
		flags: quickFlags, file: guideFile}
	// keepalived's weight is negative, so that it ranks below a node without the script.
	hybridSite = &siteKind{name: "a hybrid node with a tracked service", migrates: "lb1", staysHybrid: true, flags: "--service haproxy",
		file: guideWith(func(f *vrrpFile) { f.weight = -2 })}
	peersSite        = &siteKind{name: "two cards, peers by name", lab: netlab.Options{PeerNetwork: true}, hosts: onSecondLAN, listsPeers: true, file: guideFile}
	privateCloudSite = &siteKind{name: "a cloud with a private network", lab: netlab.Options{Nodes: 3, PeerNetwork: true}, inCloud: true, hasPrivateBackend: true,
		flags: quickFlags + " --cloud aws --advertise 10.98.0.11 --check " + dayCheck,
		file: guideWith(func(f *vrrpFile) {
			f.check, f.instances[0] = curlCheck, vrrpInstance{"MAIN", 51, "eth1", "192.0.2.10/24 dev eth0", ""}
		})}
)

const curlCheck = "/usr/bin/curl -fsS -o /dev/null --max-time 1 " + dayCheck

func onSecondLAN(h *netlab.Host) netip.Addr { return h.Addr4(netlab.Peer) }

var siteKinds = []*siteKind{
	{name: "quick start", flags: quickFlags, file: guideFile},
	{name: "quick start in a cloud", flags: quickFlags + " --cloud aws", inCloud: true, file: guideFile},
	backendsSite, haproxyGuideSite, routersSite,
	{name: "two instances", flags: "--service haproxy", addresses: []netip.Addr{documentedVIP, secondVIP}, file: guideWith(func(f *vrrpFile) {
		f.instances = append(f.instances, vrrpInstance{"SECOND", 52, "eth0", "192.0.2.20/24", ""})
	})},
	twoLANsSite,
	{name: "use_vmac", file: guideWith(func(f *vrrpFile) { f.instances[0].lines = "use_vmac" })},
	{name: "IPv6 only", addresses: []netip.Addr{ipv6VIP}, network: "ip -4 address flush dev eth0; ip -6 route replace default via 2001:db8::201",
		hosts: func(h *netlab.Host) netip.Addr { return h.Addr6(netlab.Front) },
		file:  guideWith(func(f *vrrpFile) { f.instances[0].addresses, f.spare = "2001:db8::10/64", "2001:db8::%d/64" })},
	{name: "three nodes", members: 3, lab: netlab.Options{Nodes: 3}, file: guideFile},
	{name: "a register", hasRegister: true, file: guideFile},
	{name: "the standby has migrated", migrates: "lb2", file: guideFile},
	{name: "the owner has migrated", migrates: "lb1", file: guideFile},
	hybridSite, hostNamesSite, peersSite, privateCloudSite, largeTablesSite, redHatSite,
}

// hasFile reports whether raftvip reads the site's file.
func (k *siteKind) hasFile() bool { return !strings.Contains(k.flags, "--vip") }

func (k *siteKind) service() string {
	if k.hasBackends {
		return "nginx"
	}
	return "haproxy"
}

// advertsOn returns the network of keepalived's unicast advertisements in a cloud.
func (k *siteKind) advertsOn() netlab.Network {
	if k.hasPrivateBackend {
		return netlab.Peer
	}
	return netlab.Front
}

// A vrrpFile is a file in keepalived's language. All instances track the same scripts.
type vrrpFile struct {
	head, check      string
	priority, weight int
	hasSideCheck     bool
	// isHybrid adds "vrrp hybrid", and leaves the service to raftvip's tracking.
	isHybrid  bool
	instances []vrrpInstance
	// spare is the format of further addresses on eth0.
	spare string
}

type vrrpInstance struct {
	name                   string
	id                     int
	link, addresses, lines string
}

// guideFile has the priorities and the weight of HAProxy's guide.
func guideFile(machine int) vrrpFile {
	return vrrpFile{
		check: "/usr/bin/pgrep -x haproxy", priority: 101 - machine, weight: 2, spare: "192.0.2.%d/24",
		instances: []vrrpInstance{{"MAIN", 51, "eth0", "192.0.2.10/24", ""}},
	}
}

func guideWith(edit func(*vrrpFile)) func(int) vrrpFile {
	return func(machine int) vrrpFile { return guideFile(machine).with(edit) }
}

func (f vrrpFile) with(edit func(*vrrpFile)) vrrpFile {
	edit(&f)
	return f
}

func (f vrrpFile) String() string {
	text, tracked := fmt.Sprintf("global_defs {\nscript_user root\n}\nvrrp_script alive {\nscript %q\ninterval 1\ntimeout 2\nweight %d\n}\n", f.check, f.weight), "alive"
	if f.isHybrid {
		tracked = ""
	}
	if f.hasSideCheck {
		text, tracked = text+"vrrp_script side {\nscript /usr/bin/true\ninterval 5\nweight -4\n}\n", tracked+"\nside"
	}
	text += f.head
	for _, in := range f.instances {
		if f.isHybrid {
			in.lines += "\nvrrp hybrid"
		}
		text += fmt.Sprintf("vrrp_instance %s {\ninterface %s\nvirtual_router_id %d\npriority %d\nvirtual_ipaddress {\n%s\n}\ntrack_script {\n%s\n}\n%s\n}\n",
			in.name, in.link, in.id, f.priority, in.addresses, tracked, in.lines)
	}
	return text
}

const (
	haproxyHead = `global
    nbthread 1
    maxconn 100
frontend web
    mode http
    timeout client 5s
    bind %s
`
	namingHAProxy = haproxyHead + "    http-request return status 200 content-type text/plain string %s\n"
	// forwardingHAProxy gives its name to a backend with echoingHAProxy, so an answer needs both machines.
	forwardingHAProxy = haproxyHead + `    http-request set-header Balancer %s
    default_backend private
backend private
    mode http
    timeout connect 1s
    timeout server 5s
    server only %v:80
`
	echoingHAProxy = haproxyHead + "    http-request return status 200 content-type text/plain lf-string %%[req.hdr(Balancer)]\n"
	// crossingNginx sends the node's own check and some clients to the backend on its peer, as ip_hash does on one of two nodes.
	crossingNginx = `pid /run/nginx.pid;
events {}
http {
    access_log off;
    server {
        listen 80;
        location / { proxy_pass http://%v:8080; }
        location /local { proxy_pass http://127.0.0.1:8080; }
    }
}
`
)

// webSocket is HAProxy's socket for clients.
const webSocket = ":::80 v4v6"

// startServer starts the web server of a machine.
func (w *week) startServer(m *netlab.Machine) {
	switch {
	case w.kind.hasLargeTables:
		w.startBusyServer(m)
	case w.kind.hasBackends:
		must(w.t, m.WriteFile(nginxServer.path, fmt.Sprintf(crossingNginx, w.peerOf(m).Host.Addr4(netlab.Front)), 0o644))
		w.startHAProxy(m, fmt.Sprintf(namingHAProxy, ":::8080 v4v6", m.Name), "nginx")
	case w.kind.hasPrivateBackend:
		w.startHAProxy(m, fmt.Sprintf(forwardingHAProxy, webSocket, m.Name, onSecondLAN(w.lab.Node(2))))
	default:
		w.startHAProxy(m, fmt.Sprintf(namingHAProxy, webSocket, m.Name))
	}
}

// startHAProxy starts HAProxy with a file, and further units. Nothing restarts HAProxy.
func (w *week) startHAProxy(m *netlab.Machine, file string, units ...string) {
	must(w.t, m.WriteFile(haproxyServer.path, file, 0o644))
	must(w.t, m.WriteFile("/etc/systemd/system/haproxy.service.d/lab.conf", "[Service]\nRestart=no\n", 0o644))
	w.run(m, "systemctl enable --quiet --now haproxy "+strings.Join(units, " "))
}

// setUp forms the site with an operator's commands.
func (w *week) setUp(s *site) {
	if w.kind.hasPrivateBackend {
		w.startHAProxy(s.machines[2], fmt.Sprintf(echoingHAProxy, webSocket))
	}
	for _, m := range s.pair {
		w.startServer(m)
		w.prepare(m)
	}
	switch {
	case s.manager == byKeepalived:
	case w.kind.staysHybrid:
		w.startHybrid()
	case w.kind.migrates != "":
		w.migrateOne()
	default:
		w.form()
	}
}

// prepare gives a machine its distribution's habits, the names of its peers, and the means to reach its provider.
func (w *week) prepare(m *netlab.Machine) {
	if w.kind.isRedHat {
		w.resembleRedHat(m)
	}
	if w.kind.hosts != nil {
		hosts := "127.0.0.1 localhost\n"
		for _, other := range w.pair {
			hosts += fmt.Sprintln(w.kind.hosts(other.Host), other.Name)
		}
		must(w.t, m.WriteFile("/etc/hosts", hosts, 0o644))
	}
	if w.kind.inCloud {
		w.equipForCloud(m) // also the previous release gets this build's driver
	}
}

func (w *week) form() {
	for _, m := range w.pair {
		// The lab's machines are containers, in which the guard uses tcx only if it is told where to pin.
		raft := "guard_pin_dir /sys/fs/bpf/raftvip\n"
		if w.kind.listsPeers {
			raft += "peers lb1 lb2\nsecret_file " + peersSecret + "\n"
		}
		head := strings.TrimSuffix(w.run(m, "cat "+ownFile), "raft {\n}\n") + "raft {\n" + raft + "}\n"
		if w.kind.hasFile() {
			head += "include " + keepalivedFile + "\n"
			w.writeFile(m, unedited)
		}
		must(w.t, m.WriteFile(ownFile, head, 0o640))
	}
	switch {
	case w.kind.listsPeers:
		w.startPeers()
	case w.kind.joinsByName:
		w.joinByName()
	default:
		w.found(w.pair, w.kind.flags)
	}
	w.prints(w.pair[0], "raftvip status --verbose", "bpf-tcx")
	if w.kind.hasRegister {
		server := get[*netlab.SSHD](w.t)(w.lab.StartSSHD(w.ctx, w.lab.Client(1)))
		for _, m := range w.pair {
			must(w.t, m.Install(server.Key, "/etc/raftvip/register_key", 0o600))
			must(w.t, m.Install(server.KnownHosts, "/etc/raftvip/register_known_hosts", 0o600))
		}
		w.run(w.pair[0], "raftvip tiebreak set "+server.Location)
	}
}

// joinByName types the commands of the README.
func (w *week) joinByName() {
	ticket := get[Ticket](w.t)(TicketFrom(w.run(w.pair[0], "raftvip init --now "+w.kind.flags)))
	w.run(w.pair[1], "echo "+ticket.Token+" | raftvip join lb1 --token-file - --now")
	w.waitVoters(w.pair[0], "raftvip", len(w.pair))
}

const peersSecret = "/etc/raftvip/secret"

func (w *week) startPeers() {
	w.run(w.pair[0], "raftvip secret new "+peersSecret)
	must(w.t, w.pair[1].Install(w.pair[0].Path(peersSecret), peersSecret, 0o600))
	for _, m := range w.pair {
		w.run(m, "systemctl enable --quiet --now --no-block raftvip")
	}
	w.waitVoters(w.pair[0], "raftvip", len(w.pair))
}

func (w *week) startHybrid() {
	node := w.named(w.kind.migrates)
	peer := w.peerOf(node)
	w.writeFile(peer, unedited)
	w.run(peer, "systemctl enable --quiet --now keepalived")
	w.awaitOwner(peer)
	w.writeFile(node, unedited)
	w.run(node, "echo include "+keepalivedFile+" >>"+ownFile+" && raftvip init --now "+w.kind.flags)
	w.awaitOwner(node)
}

func (w *week) migrateOne() {
	for _, m := range w.pair {
		w.writeFile(m, unedited)
		w.run(m, "systemctl enable --quiet --now keepalived")
	}
	w.awaitOwner(w.pair[0])
	if m := w.named(w.kind.migrates); m == w.pair[0] {
		w.run(m, "raftvip migrate --force") // it serves
	} else {
		w.run(m, "raftvip migrate")
	}
}

// recipe returns the site in the terms of the laboratory.
func (w *week) recipe() recipe {
	return recipe{
		service: w.kind.service(), lab: w.kind.lab, members: w.kind.members, setUp: w.setUp, whole: w.awaitRest,
		client: func(s *site) appClient {
			w.site = s
			return requestsOnly(w.request)
		},
		network: func(s *site, m *netlab.Machine) {
			if w.kind.inCloud {
				w.connectToCloud(s, m)
			}
			exec1(s.t, m.Host, "sh", "-ec", cmp.Or(w.kind.network, ":"))
		},
		keepalived: func(s *site, machine int) string {
			file := w.kind.file(machine)
			if w.kind.inCloud {
				file.instances[0].lines = keepalivedInCloud(s, machine, w.kind.advertsOn())
			}
			return file.String()
		},
	}
}
