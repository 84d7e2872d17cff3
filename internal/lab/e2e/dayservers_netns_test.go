package e2e

import (
	"fmt"
	"slices"
	"strings"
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
	// inCloud means that a slow provider moves the address.
	inCloud bool
}

const dayCheck = "http://127.0.0.1/"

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
	haproxyServer, nginxServer, haproxyServer.checked(), nginxServer.checked(), redisServer.logging(), twoWorkers, haproxyServer.logging(), twoWorkers.checked(),
}

func (v dayServer) checked() dayServer {
	v.name, v.checks = v.name+" with a check", true
	return v
}

func (v dayServer) logging() dayServer {
	v.name, v.logs = v.name+" with a hook", true
	return v
}

// events returns those that can happen to the server. Redis has no backend.
func (v dayServer) events() []*dayEvent {
	return slices.DeleteFunc(slices.Concat(dayEvents, v.habits()), func(e *dayEvent) bool { return e == loseBackend && v.speaks == resp{} })
}

// setUp starts the server, and then follows the quick start.
func (v dayServer) setUp(s *site) {
	for _, m := range s.pair {
		must(s.t, m.WriteFile(dayHookPath, dayHook, 0o755))
		must(s.t, m.WriteFile(v.path, v.file, 0o644))
		must(s.t, m.WriteFile("/etc/systemd/system/"+v.service+".service.d/lab.conf", "[Unit]\nStartLimitIntervalSec=0\n", 0o644))
		s.run(m, "systemctl enable --quiet --now "+v.service)
	}
	if s.manager == byKeepalived {
		return
	}
	flags, script := "--service "+v.service, ""
	if hasFlag := strings.Contains(s.run(s.pair[0], "raftvip init --help"), "--check"); v.checks && hasFlag {
		flags += " --check " + dayCheck
	} else if v.checks {
		script = v.script()
	}
	if v.inCloud {
		flags += " --cloud aws"
	}
	if script == "" && !v.logs {
		s.found(s.pair, flags+" --vip 192.0.2.10/24")
		return
	}
	for _, m := range s.pair {
		must(s.t, m.WriteFile(ownFile, s.run(m, "cat "+ownFile)+v.vrrpFile(script), 0o640)) // it may point to the test's provider
	}
	s.found(s.pair, flags)
}

// script returns the lines of a vrrp_script that notices what raftvip's flags do.
func (v dayServer) script() string {
	if v.checks {
		return `script "/usr/bin/curl -fsS -o /dev/null --max-time 1 ` + dayCheck + "\"\n fall 2\n timeout 2"
	}
	return `script "/usr/bin/grep -qs . /sys/fs/cgroup/system.slice/` + v.service + `.service/cgroup.procs"` // pgrep for a unit
}

func (v dayServer) keepalived(*site, int) string { return v.vrrpFile(v.script()) }

// vrrpFile gives both machines the same priority, as the quick start does.
func (v dayServer) vrrpFile(script string) string {
	file, instance := "global_defs {\n script_user root\n}\n", "interface eth0\n virtual_router_id 51\n virtual_ipaddress {\n 192.0.2.10/24\n }\n"
	if script != "" {
		file += "vrrp_script alive {\n " + script + "\n interval 1\n weight -20\n}\n"
		instance += " track_script {\n alive\n }\n"
	}
	if v.logs {
		instance += " notify " + dayHookPath + "\n"
	}
	return file + "vrrp_instance MAIN {\n " + instance + "}\n"
}
