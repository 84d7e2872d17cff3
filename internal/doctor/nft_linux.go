package doctor

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"

	"github.com/raftvip/raftvip/internal/display"
)

// errSlowRules means that the deadline of withRules has passed.
var errSlowRules = errors.New("there are too many, or the machine is too busy")

// withRules calls judge with the rules of all tables that judge IP packets. They are valid only during that call,
// and its result only without an error. A zero deadline is no limit. It needs CAP_NET_ADMIN.
func withRules(deadline time.Time, judge func(ruleset)) error {
	var socket *netlink.Conn
	conn, err := nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		socket = c
		return c.SetDeadline(deadline)
	}))
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	defer func() { _ = conn.CloseLasting() }()
	rules, err := readRules(conn, socket)
	if err == nil {
		judge(rules)
	}
	if !deadline.IsZero() && time.Now().After(deadline) {
		return errSlowRules
	}
	return err
}

func readRules(conn *nftables.Conn, socket *netlink.Conn) (ruleset, error) {
	chains, err := conn.ListChains()
	if err != nil {
		return nil, fmt.Errorf("list nftables chains: %w", err)
	}
	var out ruleset
	sets := &setReader{socket: socket, known: make(map[setKey]match)}
	for _, c := range chains {
		switch c.Table.Family {
		case nftables.TableFamilyINet, nftables.TableFamilyIPv4, nftables.TableFamilyIPv6, nftables.TableFamilyNetdev:
		default:
			continue
		}
		if c.Table.Family == nftables.TableFamilyNetdev && strings.HasPrefix(c.Table.Name, "raftvip_") {
			continue // the guard, whose sets come and go
		}
		r := &ruleChain{Chain: c, sets: sets}
		if r.rules, err = rulesOf(conn, socket, c); err != nil {
			return nil, fmt.Errorf("list rules of %s: %w", r.where(), err)
		}
		out = append(out, r)
	}
	return out, nil
}

// legacyTables returns the tables of iptables-legacy in this network namespace, which
// only iptables-legacy itself can read.
func legacyTables() []string {
	var out []string
	for _, f := range []struct{ family, file string }{
		{"ip", "/proc/net/ip_tables_names"}, {"ip6", "/proc/net/ip6_tables_names"},
	} {
		b, err := os.ReadFile(f.file)
		if err != nil {
			continue // the module is not loaded
		}
		for _, table := range strings.Fields(string(b)) {
			if len(out) < maxTexts/8 {
				out = append(out, f.family+" "+display.Clean(table))
			}
		}
	}
	return out
}
