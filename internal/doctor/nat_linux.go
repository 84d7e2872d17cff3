package doctor

import (
	"errors"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// NATConflicts returns this machine's NAT rules that break the traffic between the daemons, each with
// its cure. It uses the subject's Local, Peers and VIPs.
func NATConflicts(s Subject) (found []Problem, _ error) {
	interfaces, err := listInterfaces(s)
	if err != nil {
		return nil, err
	}
	err = withRules(s.deadline, func(rules ruleset) { found = rules.natConflicts(s, interfaces) })
	return found, err
}

// rulesOf is Conn.GetRules. That decodes every SNAT target of iptables as revision 0, and so fails or
// returns a wrong address. The table that can have one is read here, with its targets left as bytes.
func rulesOf(conn *nftables.Conn, socket *netlink.Conn, c *nftables.Chain) (rules []*nftables.Rule, _ error) {
	if c.Table.Family != nftables.TableFamilyIPv4 || c.Table.Name != "nat" {
		return conn.GetRules(c.Table, c)
	}
	request := netlink.NewAttributeEncoder()
	request.String(unix.NFTA_RULE_TABLE, c.Table.Name)
	request.String(unix.NFTA_RULE_CHAIN, c.Name)
	attributes, err := request.Encode()
	if err != nil {
		return nil, err
	}
	nfgenmsg := []byte{unix.NFPROTO_IPV4, unix.NFNETLINK_V0, 0, 0}
	messages, err := socket.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Flags: netlink.Request | netlink.Dump},
		Data:   append(nfgenmsg, attributes...),
	})
	for _, m := range messages {
		list, listErr := netlink.UnmarshalAttributes(attribute(m.Data[len(nfgenmsg):], unix.NFTA_RULE_EXPRESSIONS))
		rule := &nftables.Rule{}
		for _, element := range list {
			rule.Exprs = append(rule.Exprs, decodeExpression(element.Data))
		}
		rules, err = append(rules, rule), errors.Join(err, listErr)
	}
	return rules, err
}

// decodeExpression returns nil for an expression that it cannot read, which makes its rule uncertain.
func decodeExpression(b []byte) expr.Any {
	name, data := unix.ByteSliceToString(attribute(b, unix.NFTA_EXPR_NAME)), attribute(b, unix.NFTA_EXPR_DATA)
	e, family := newExpression(name), byte(unix.NFPROTO_IPV4)
	switch {
	case name == "target":
		family = unix.NFPROTO_UNSPEC
	case name == "immediate" && attribute(attribute(data, unix.NFTA_IMMEDIATE_DATA), unix.NFTA_DATA_VERDICT) != nil:
		e = &expr.Verdict{}
	}
	if e == nil || expr.Unmarshal(family, data, e) != nil {
		return nil
	}
	return e
}

// newExpression returns nil for a kind that no walk follows.
func newExpression(name string) expr.Any {
	switch name {
	case "bitwise":
		return &expr.Bitwise{}
	case "cmp":
		return &expr.Cmp{}
	case "counter":
		return &expr.Counter{}
	case "ct":
		return &expr.Ct{}
	case "fib":
		return &expr.Fib{}
	case "immediate":
		return &expr.Immediate{}
	case "log":
		return &expr.Log{}
	case "lookup":
		return &expr.Lookup{}
	case "masq":
		return &expr.Masq{}
	case "match":
		return &expr.Match{}
	case "meta":
		return &expr.Meta{}
	case "nat":
		return &expr.NAT{}
	case "payload":
		return &expr.Payload{}
	case "range":
		return &expr.Range{}
	case "redir":
		return &expr.Redir{}
	case "reject":
		return &expr.Reject{}
	case "target":
		return &expr.Target{}
	}
	return nil
}

// attribute returns the data of a netlink attribute, or nil.
func attribute(b []byte, kind uint16) []byte {
	for d, err := netlink.NewAttributeDecoder(b); err == nil && d.Next(); {
		if d.Type() == kind {
			return d.Bytes()
		}
	}
	return nil
}
