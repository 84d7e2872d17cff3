package e2e

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// daySessions is how many clients a server takes at once.
const daySessions = 100

// A dayServer is the application of an ordinary day, with the way in which its operator has set it up.
type dayServer struct {
	name, service string
	speaks        protocol
	// file is written to path on both machines.
	path, file string
	// checks means that each node requests dayCheck, and logs that a hook logs each change of state.
	checks, logs bool
	// fewWorkers means that long requests would occupy it for good, so it gets only short ones.
	fewWorkers bool
	// prefersFirst means that lb1 has the higher priority.
	prefersFirst bool
	// onOwnerOnly means that hooks start and stop it, and that a stop takes slowStop.
	onOwnerOnly bool
	// inCloud means that a slow provider moves the address.
	inCloud bool
}

const (
	dayCheck = "http://127.0.0.1/"
	slowStop = 10 * time.Second
)

var (
	haproxyServer = dayServer{name: "HAProxy", service: "haproxy", speaks: web{}, path: "/etc/haproxy/haproxy.cfg", file: fmt.Sprintf(`global
    nbthread 1
    maxconn %d
defaults
    mode http
    option idle-close-on-response
    option http-server-close
    retries 0
    timeout connect 5s
    timeout client 1m
    timeout server 1m
listen web
    bind :80
    server web1 192.0.2.201:8080
`, daySessions)}

	nginxServer = dayServer{name: "nginx", service: "nginx", speaks: web{}, path: "/etc/nginx/nginx.conf", file: fmt.Sprintf(`pid /run/nginx.pid;
events { worker_connections %d; }
http {
    access_log off;
    server {
        listen 80;
        location / {
            proxy_pass http://192.0.2.201:8080;
            proxy_http_version 1.1;
            proxy_set_header Upgrade $http_upgrade;
            proxy_set_header Connection $http_connection;
        }
    }
}
`, 2*daySessions)}

	redisServer = dayServer{name: "Redis", service: "redis-server", speaks: resp{}, path: "/etc/redis/redis.conf",
		file: fmt.Sprintf("protected-mode no\nsave \"\"\ndir /var/lib/redis\nenable-debug-command yes\nmaxclients %d\n", daySessions)}

	// twoWorkers has two processes, each of which forwards one request at a time.
	twoWorkers = dayServer{name: "two workers", service: "web", speaks: web{}, fewWorkers: true, path: "/etc/systemd/system/web.service",
		file: "[Install]\nWantedBy=multi-user.target\n[Service]\nExecStart=/usr/bin/python3 -I -S -c \"" + strings.ReplaceAll(`import contextlib, os, socket
listener = socket.create_server(('', 80), backlog=1024)
os.fork()
while True:
    with contextlib.suppress(OSError), listener.accept()[0] as client:
        if request := client.recv(4096):
            with socket.create_connection(('192.0.2.201', 8080)) as backend:
                backend.sendall(request)
                client.sendall(backend.recv(4096))`, "\n", `\n`) + "\"\n"}
)

var dayServers = []dayServer{
	haproxyServer, nginxServer, haproxyServer.checked(), nginxServer.checked().preferring(), redisServer.logging(), twoWorkers,
	haproxyServer.logging(), twoWorkers.checked(), nginxServer.logging().preferring(), twoWorkers.startedByHooks().preferring(),
}

func (v dayServer) checked() dayServer {
	v.name, v.checks = v.name+" with a check", true
	return v
}

func (v dayServer) logging() dayServer {
	v.name, v.logs = v.name+" with a hook", true
	return v
}

func (v dayServer) preferring() dayServer {
	v.name, v.prefersFirst = v.name+", preferring lb1", true
	return v
}

func (v dayServer) startedByHooks() dayServer {
	v.name, v.onOwnerOnly = v.name+" that hooks start", true
	return v
}

// events returns those that can happen to the server. Redis has no backend.
func (v dayServer) events() []*dayEvent {
	if v.onOwnerOnly { // nothing tracks it
		return []*dayEvent{failBack, renameInstance, mistypeAddress, reloadDaemon, losePower}
	}
	return slices.DeleteFunc(slices.Concat(dayEvents, v.habits()), func(e *dayEvent) bool { return e == loseBackend && v.speaks == resp{} })
}

// setUp starts the server, and then follows the quick start.
func (v dayServer) setUp(s *site) {
	for _, m := range s.pair {
		must(s.t, m.WriteFile(dayHookPath, dayHook, 0o755))
		must(s.t, m.WriteFile(v.path, v.file, 0o644))
		must(s.t, m.WriteFile("/etc/systemd/system/"+v.service+".service.d/lab.conf", "[Unit]\nStartLimitIntervalSec=0\n", 0o644))
		if v.onOwnerOnly {
			must(s.t, m.WriteFile("/etc/systemd/system/"+v.service+".service.d/slow.conf", fmt.Sprintf("[Service]\nExecStopPost=/bin/sleep %v\n", slowStop), 0o644))
		} else {
			s.run(m, "systemctl enable --quiet --now "+v.service)
		}
	}
	if s.manager == byKeepalived {
		return
	}
	flags, script := "--service "+v.service, ""
	if v.onOwnerOnly {
		flags, script = "", v.script()
	}
	if hasFlag := strings.Contains(s.run(s.pair[0], "raftvip init --help"), "--check"); v.checks && hasFlag {
		flags += " --check " + dayCheck
	} else if v.checks {
		script = v.script()
	}
	if v.inCloud {
		flags += " --cloud aws"
	}
	if needsFile := script != "" || v.logs || v.prefersFirst; !needsFile {
		s.found(s.pair, flags+" --vip 192.0.2.10/24")
		return
	}
	for i, m := range s.pair {
		must(s.t, m.WriteFile(ownFile, s.run(m, "cat "+ownFile)+v.vrrpFile(script, i), 0o640)) // it may point to the test's provider
	}
	s.found(s.pair, flags)
}

// script returns the lines of a vrrp_script that notices what raftvip's flags do.
func (v dayServer) script() string {
	if v.onOwnerOnly { // only the holder must pass
		return `script "/bin/sh -c 'if ip -o address | grep -q 192.0.2.10/; then ss -Htl sport = 80 | grep -q .; fi'"` + "\n fall 3"
	}
	if v.checks {
		return `script "/usr/bin/curl -fsS -o /dev/null --max-time 1 ` + dayCheck + "\"\n fall 2\n timeout 2"
	}
	return `script "/usr/bin/grep -qs . /sys/fs/cgroup/system.slice/` + v.service + `.service/cgroup.procs"` // pgrep for a unit
}

func (v dayServer) keepalived(_ *site, machine int) string { return v.vrrpFile(v.script(), machine) }

// vrrpFile gives both machines the same priority, as the quick start does, unless the first is preferred.
func (v dayServer) vrrpFile(script string, machine int) string {
	file, instance := "global_defs {\n script_user root\n}\n", "interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n 192.0.2.10/24\n }\n"
	if script != "" {
		file += "vrrp_script alive {\n " + script + "\n interval 1\n weight -20\n}\n"
		instance += " track_script {\n alive\n }\n"
	}
	if v.prefersFirst {
		instance += fmt.Sprintf(" priority %d\n", 110-10*machine)
	}
	if v.onOwnerOnly {
		instance += fmt.Sprintf(" notify_master %q\n notify_backup %[2]q\n notify_fault %[2]q\n", "/usr/bin/systemctl start "+v.service, "/usr/bin/systemctl stop "+v.service)
	}
	if v.logs {
		instance += " notify " + dayHookPath + "\n"
	}
	return file + "vrrp_instance MAIN {\n " + instance + "}\n"
}
