package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file finds the state of HAProxy that a reload would undo.

// answerWithin limits a question to HAProxy's runtime API.
const answerWithin = 2 * time.Second

// The bits of srv_admin_state in "show servers state".
const forcedMaintenance, configuredMaintenance, forcedDrain = 0x01, 0x04, 0x08

// stateSurvives returns an error unless a reload would leave the servers, the clients' choice of them, the maps, the ACLs and the certificates as they are.
func stateSurvives(ctx context.Context, line []string, conf directives) error {
	isLocal := func(table []string) bool { return !slices.Contains(table, "peers") }
	if len(conf.named("stick")) > 0 && slices.ContainsFunc(conf.named("stick-table"), isLocal) {
		return errors.New("a reload would forget which server each client sticks to, because a stick table has no peers")
	}
	if slices.ContainsFunc(conf.named("load-server-state-from-file"), func(args []string) bool { return args[0] != "none" }) {
		return errors.New("a reload would apply a saved state of its servers")
	}
	address, prefix := runtimeAPI(line, conf)
	if address == "" {
		if slices.ContainsFunc(conf.named("stats"), func(args []string) bool { return args[0] == "admin" }) {
			return errors.New("its statistics page can change servers, and it has no stats socket that shows them")
		}
		return nil // nothing can have changed them
	}
	ask := func(command string) (string, error) { return askHAProxy(ctx, address, prefix+command) }
	table, err := ask("show servers state")
	if err != nil {
		return fmt.Errorf("the state of its servers is unknown: %w", err)
	}
	if err := unchangedIn(table, conf); err != nil {
		return err
	}
	if err := patternsUnchanged(ask); err != nil {
		return err
	}
	return certificatesUnchanged(ask, conf)
}

// runtimeAPI returns the master's socket, or else the first stats socket, and the prefix of a command for the worker.
func runtimeAPI(line []string, conf directives) (address, prefix string) {
	if masters := valuesOf(line, "-S"); len(masters) > 0 {
		address, _, _ = strings.Cut(masters[0], ",")
		return address, "@1 "
	}
	for _, args := range conf.named("stats") {
		if args[0] == "socket" && len(args) > 1 {
			return args[1], ""
		}
	}
	return "", ""
}

// addressFamily matches the prefix of an address in HAProxy's configuration.
var addressFamily = regexp.MustCompile(`^(unix|ipv4|ipv6)@`)

func askHAProxy(ctx context.Context, address, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	network := "unix"
	if address = addressFamily.ReplaceAllString(address, ""); !strings.HasPrefix(address, "/") {
		network, address = "tcp", strings.TrimPrefix(address, "*")
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, command+"; quit\n"); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(conn)
	return string(answer), err
}

// unchangedIn compares the output of "show servers state" with the configuration.
func unchangedIn(table string, conf directives) error {
	_, rows, found := strings.Cut(table, "\n# ")
	if !found {
		return fmt.Errorf("the state of its servers is unknown: it answers %.80q", table)
	}
	header, rows, _ := strings.Cut(rows, "\n")
	columns, written := strings.Fields(header), conf.servers()
	for row := range strings.Lines(rows) {
		s := make(serverState)
		for i, value := range strings.Fields(row) {
			if i < len(columns) {
				s[columns[i]] = value
			}
		}
		if len(s) > 0 && (s.adjusted() || !written.has(s)) {
			return fmt.Errorf("a reload would undo the changes to its server %s/%s", s["be_name"], s["srv_name"])
		}
	}
	return nil
}

// A serverState is a row of "show servers state", by the name of the column.
type serverState map[string]string

// adjusted reports whether the server was enabled, disabled, drained or given another weight.
func (s serverState) adjusted() bool {
	admin, _ := strconv.Atoi(s["srv_admin_state"]) // HAProxy has written it
	switched := (admin&forcedMaintenance != 0) != (admin&configuredMaintenance != 0)
	return switched || admin&forcedDrain != 0 || s["srv_uweight"] != s["srv_iweight"]
}

// writtenServers has the addresses of the lines "server", by name. It ignores backends, so it can miss a change
// to an address that a server of the same name has in another backend.
type writtenServers struct {
	addresses map[string][]string
	// computed means that a template or a variable names some servers.
	computed bool
}

func (conf directives) servers() writtenServers {
	w := writtenServers{addresses: make(map[string][]string), computed: len(conf.named("server-template")) > 0}
	for _, args := range conf.named("server") {
		if w.computed = w.computed || strings.Contains(args[0], "$"); len(args) > 1 {
			w.addresses[args[0]] = append(w.addresses[args[0]], args[1])
		}
	}
	return w
}

// has reports whether the configuration has a server, at its present address as far as that is written in numbers.
func (w writtenServers) has(s serverState) bool {
	addresses, named := w.addresses[s["srv_name"]]
	if !named {
		return w.computed
	}
	return slices.ContainsFunc(addresses, func(written string) bool {
		host, port := addressFamily.ReplaceAllString(written, ""), ""
		if i := strings.LastIndexByte(host, ':'); i >= 0 {
			host, port = strings.Trim(host[:i], "[]"), host[i+1:]
		}
		ip, err := netip.ParseAddr(host)
		if err != nil {
			return true
		}
		now, _ := netip.ParseAddr(s["srv_addr"]) // invalid if it has none
		_, err = strconv.ParseUint(port, 10, 16)
		return now == ip && (err != nil || port == s["srv_port"])
	})
}
