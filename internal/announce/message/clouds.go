package message

import (
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A CloudDriver describes the configuration that a provider accepts.
type CloudDriver struct {
	// Uses lists the settings that it supports, out of region, project, credentials, profile,
	// metadata and fencing.
	Uses []string
	// Keyed is true if credentials are required because the cloud has no instance roles.
	Keyed bool
	// DirectCables is true if a cable can join two of the provider's machines.
	DirectCables bool
	// Timeout is the default timeout of a request.
	Timeout time.Duration
	// Pace is the shortest default interval between routine requests, where the provider's quota is very small.
	Pace time.Duration
	// SlowestVerify is the longest default verify_interval, or 0 for 30 s.
	SlowestVerify time.Duration
	// Ways lists the provider's methods of moving an address.
	Ways []Way
}

// A Way is a method of moving an address. The first word after a cloud block's name selects it.
type Way struct {
	Word string
	// More is the usage text of the arguments. Least and Most limit their number, without the options.
	More        string
	Least, Most int
}

// anyNumber stands for no limit.
const anyNumber = math.MaxInt

// CheckWords returns an error unless the words of an address match one of the Ways.
func (d CloudDriver) CheckWords(words []string) error {
	for _, w := range d.Ways {
		rest := words
		for _, option := range []string{"destination", "tag", "public"} {
			if strings.Contains(w.More, "["+option+" ") {
				rest, _ = CutOption(rest, option)
			}
		}
		if more := len(rest) - 1; more >= w.Least && more <= w.Most && words[0] == w.Word {
			_, _, err := Address{Words: words}.Destination()
			return err
		}
	}
	return d.Usage(words)
}

// Usage returns the error for words that match none of the Ways.
func (d CloudDriver) Usage(words []string) error {
	var all []string
	for _, w := range d.Ways {
		all = append(all, strings.TrimSpace(w.Word+" "+w.More))
	}
	allowed := strings.Join(all, " or ")
	if len(words) == 0 {
		return fmt.Errorf("missing arguments; must be %s", allowed)
	}
	return fmt.Errorf("%q: must be %s", strings.Join(words, " "), allowed)
}

const (
	quick = 15 * time.Second
	slow  = 3 * time.Minute // moves take minutes
)

// CloudDrivers are those that a "cloud" block can name.
var CloudDrivers = map[string]CloudDriver{
	"aws":           {Uses: []string{"region", "credentials", "profile", "metadata", "fencing"}, Timeout: quick, Ways: []Way{{"private_ip", "", 0, 0}, {"elastic_ip", "ALLOCATION [to PRIVATE]", 1, 3}, {"route", "TABLE... [destination PREFIX]", 1, anyNumber}}},
	"azure":         {Uses: []string{"project", "credentials", "profile", "metadata"}, Timeout: slow, Ways: []Way{{"nic_ip", "[public [GROUP/]NAME]", 0, 0}, {"route", "[GROUP/]TABLE [destination PREFIX]", 1, 1}}},
	"digitalocean":  {Uses: []string{"credentials", "metadata"}, Keyed: true, Timeout: quick, Ways: []Way{{"reserved_ip", "", 0, 0}}},
	"gcp":           {Uses: []string{"project", "credentials", "metadata"}, Timeout: slow, Ways: []Way{{"alias_ip", "[RANGE]", 0, 1}, {"route", "NETWORK [tag TAG] [destination PREFIX]", 1, 1}}},
	"hetzner":       {Uses: []string{"credentials", "metadata"}, Keyed: true, Timeout: quick, SlowestVerify: time.Minute, Ways: []Way{{"floating_ip", "[NAME]", 0, 1}, {"alias_ip", "", 0, 0}}},
	"hetzner_robot": {Uses: []string{"credentials"}, Keyed: true, DirectCables: true, Timeout: slow, Pace: 5 * time.Minute, Ways: []Way{{"failover_ip", "", 0, 0}}},
	"oci":           {Uses: []string{"region", "credentials", "profile", "metadata", "fencing"}, Timeout: quick, Ways: []Way{{"private_ip", "", 0, 0}}},
	"openstack":     {Uses: []string{"region", "credentials", "profile", "metadata", "fencing"}, Keyed: true, Timeout: quick, Ways: []Way{{"floating_ip", "", 0, 0}, {"allowed_address_pair", "", 0, 0}}},
}

// Lags reports whether a provider's API shows a Way's move as done, and gives no sign of when its network follows.
func Lags(driver, way string) bool {
	movesNAT := way == "elastic_ip" || driver == "openstack" && way == "floating_ip"
	return way == "route" || movesNAT
}

// way returns the word of a cloud address's Way, or "".
func (a Address) way() string {
	if len(a.Words) == 0 {
		return ""
	}
	return a.Words[0]
}

// RemovedFirst reports whether no machine has the address for a part of each move.
func (a Address) RemovedFirst() bool {
	always := a.way() == "alias_ip" || a.way() == "nic_ip"
	onlyIPv6 := a.way() == "private_ip" || a.way() == "reserved_ip"
	return always || onlyIPv6 && a.Address.Is6()
}

// Translated reports whether the provider rewrites the destination of packets, so that none arrives for the address itself.
func (a Address) Translated(driver string) bool {
	byAWS := a.way() == "elastic_ip"
	byDigitalOcean := a.way() == "reserved_ip" && a.Address.Is4()
	byOpenStack := a.way() == "floating_ip" && driver == "openstack"
	return byAWS || byDigitalOcean || byOpenStack
}

// UsualWay returns the word of the Way in which a driver moves an address if the operator names none.
func UsualWay(driver string, ip netip.Addr) string {
	ways := CloudDrivers[driver].Ways
	switch {
	case driver == "hetzner" && ip.IsPrivate(): // its networks are private, and its floating IPs public
		return "alias_ip"
	case len(ways) == 0:
		return ""
	}
	return ways[0].Word
}

// Check returns an error where c has a setting that its driver would ignore, or lacks one that it
// needs.
func (c Cloud) Check() error {
	d, known := CloudDrivers[c.Driver]
	if !known {
		return fmt.Errorf("driver %s: must be one of %s", c.Driver, strings.Join(slices.Sorted(maps.Keys(CloudDrivers)), ", "))
	}
	for _, s := range []struct {
		name  string
		given bool
	}{
		{"region", c.Region != ""}, {"project", c.Project != ""}, {"credentials", c.Credentials != ""},
		{"profile", c.Profile != ""}, {"metadata", c.Metadata != ""}, {"fencing strict", c.Strict},
	} {
		if name, _, _ := strings.Cut(s.name, " "); s.given && !slices.Contains(d.Uses, name) {
			return fmt.Errorf("%s: not a setting of driver %s, which takes %s", s.name, c.Driver, strings.Join(d.Uses, ", "))
		}
	}
	if d.Keyed && c.Credentials == "" {
		return fmt.Errorf("credentials: required with driver %s, because that cloud has no instance roles", c.Driver)
	}
	return nil
}

// CutOption removes "NAME VALUE" from the arguments of a Way, and returns the value or "".
func CutOption(words []string, name string) (rest []string, value string) {
	i := slices.Index(words, name)
	if i < 1 || i == len(words)-1 {
		return words, ""
	}
	return slices.Concat(words[:i], words[i+2:]), words[i+1]
}

// Destination returns the prefix that a route for the address covers, and the other words. That is
// the value of the option "destination", or else the address alone.
func (a Address) Destination() (netip.Prefix, []string, error) {
	rest, text := CutOption(a.Words, "destination")
	if text == "" || rest[0] != "route" {
		return netip.PrefixFrom(a.Address, a.Address.BitLen()), a.Words, nil
	}
	prefix, err := netip.ParsePrefix(text)
	if err != nil || prefix != prefix.Masked() {
		return prefix, nil, &Error{Class: Config, Text: fmt.Sprintf("destination %q: must be a prefix without host bits, such as 0.0.0.0/0 or 10.8.0.0/16", text)}
	}
	return prefix, rest, nil
}
