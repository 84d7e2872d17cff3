package config

import (
	"cmp"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A Cloud is a cloud block.
type Cloud struct {
	Pos Pos
	// Settings are passed to the cloud driver.
	Settings message.Cloud
	// Timeout is how long to wait for the driver's reply, 1 s to 10 min. Default 15 s, or 3 min for
	// providers that need minutes to move an address.
	Timeout time.Duration
	// VerifyInterval is how often the owner checks that the network still routes the addresses to
	// it, 5 s to 1 h. It is 0 unless the block has the keyword; see VerifyEvery.
	VerifyInterval time.Duration
	// Fencing is "" unless the block has the keyword.
	Fencing Fencing
}

// Fencing says what keeps clients from a node that is no longer the owner.
type Fencing string

// Values of fencing.
const (
	FencingFast     Fencing = "fast"     // the guard
	FencingStrict   Fencing = "strict"   // the guard, and the provider refuses a late request
	FencingProvider Fencing = "provider" // only the provider's delivery
)

const defaultMaxMoves = 20

// DefaultVerifyInterval is how often the owner checks that the network still routes the addresses
// to it.
const DefaultVerifyInterval = 30 * time.Second

var cloudDrivers = "one of " + strings.Join(slices.Sorted(maps.Keys(message.CloudDrivers)), ", ")

func (l *loader) cloud(n *syntax.Node) {
	name, ok := l.newAnnouncer(AnnounceCloud, n)
	if !ok {
		return
	}
	c := &Cloud{Pos: n.Pos, Settings: message.Cloud{Name: name, MaxMoves: defaultMaxMoves}}
	s := &c.Settings
	before := len(l.diags)
	l.statements(ctxCloud, n.Block, c.keywords())
	s.Strict = c.Fencing == FencingStrict
	if name == s.Driver && message.CloudDrivers[name].Keyed {
		s.Credentials = cmp.Or(s.Credentials, CloudCredentials)
	}
	if !l.written("driver") {
		l.errorf(n.Pos, "cloud %s: no driver; a line driver NAME is required, %s", shorten(name), cloudDrivers)
	} else if err := s.Check(); err != nil && !HasErrors(l.diags[before:]) {
		l.errorf(n.Pos, "cloud %s: %v", shorten(name), err)
	}
	c.completeTimes()
	l.announcerBlocks[AnnounceCloud][name].used = name == s.Driver // by --cloud
	l.cfg.Clouds = append(l.cfg.Clouds, c)
}

func (c *Cloud) completeTimes() {
	c.Timeout = cmp.Or(c.Timeout, message.CloudDrivers[c.Settings.Driver].Timeout)
}

// VerifyEvery returns the verify_interval in force if that many instances use the provider. By default they share
// one look every 10 s, which is a tenth of Hetzner's rate limit.
func (c Cloud) VerifyEvery(instances int) time.Duration {
	driver := message.CloudDrivers[c.Settings.Driver]
	shared := min(time.Duration(instances)*10*time.Second, cmp.Or(driver.SlowestVerify, DefaultVerifyInterval))
	return cmp.Or(c.VerifyInterval, max(shared, driver.Pace))
}

func (c *Cloud) keywords() keywords {
	s := &c.Settings
	return keywords{
		checkedWord("driver", &s.Driver, cloudDrivers, func(v string) bool { _, ok := message.CloudDrivers[v]; return ok }),
		wordOrAuto("region", &s.Region, "a region of the provider, or auto"),
		wordOrAuto("project", &s.Project, "a project or subscription, or auto"),
		scalar("credentials", &s.Credentials, (*loader).secretFile, verbatim),
		wordOrAuto("profile", &s.Profile, "a profile of the credentials file, or auto"),
		scalar("endpoint", &s.Endpoint, (*loader).url, verbatim),
		scalar("metadata", &s.Metadata, (*loader).url, verbatim),
		number("max_moves", &s.MaxMoves, 1, 3600),
		enum("fencing", &c.Fencing, FencingFast, FencingStrict, FencingProvider),
		duration("timeout", &c.Timeout, "1s", "10m"),
		duration("verify_interval", &c.VerifyInterval, "5s", "1h").shownIf(c.VerifyInterval > 0),
	}
}

// wordOrAuto declares one word, where "auto" means unset.
func wordOrAuto(name string, to *string, allowed string) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (string, bool) {
		v, ok := l.value(n, allowed)
		return wordIf(v != "auto", v), ok
	}, func(v string) string { return quoteWord(cmp.Or(v, "auto")) })
}

// secretFile reads the path of a file with a secret, which the driver reads.
func (l *loader) secretFile(n *syntax.Node) (string, bool) {
	path, ok := l.path(n)
	if !ok || l.opt.Lstat == nil {
		return path, ok
	}
	switch p, err := l.walk(path); {
	case err != nil:
		l.absentf(n.Pos, func() []string { return nil }, "%s: %v; must be there, with mode 600", n.Keyword(), err)
	case p.File.Mode.Perm()&0o077 != 0:
		l.absentf(n.Pos, func() []string { return nil }, "%s %s: group or others can access it, so it is not read; must have mode 600", n.Keyword(), shorten(path))
	case p.File.UID != 0:
		l.warnf(n.Pos, "%s %s: belongs to user %d; it must belong to root or to the daemon's user", n.Keyword(), shorten(path), p.File.UID)
	}
	return path, true
}

// url reads a URL. Its errors do not repeat the text, which may hold a password.
func (l *loader) url(n *syntax.Node) (string, bool) {
	const allowed = "a URL such as https://api.example.com"
	v, ok := l.value(n, allowed)
	switch u, err := url.Parse(v); {
	case !ok:
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		l.errorf(n.Pos, "%s: must be %s", n.Keyword(), allowed)
	case u.User != nil:
		l.errorf(n.Pos, "%s: no user and password are allowed in a URL; put them in the credentials file", n.Keyword())
	default:
		return strings.TrimRight(v, "/"), true
	}
	return "", false
}

// A cloudSlot is a place on a node where a provider puts a limited number of addresses.
type cloudSlot struct {
	what  string
	limit int
}

// slotOf returns the place that an address takes, or the zero value if it has no fixed limit.
func slotOf(driver string, words []string, a netip.Addr, dev string) cloudSlot {
	switch way := driver + " " + words[0]; {
	case way == "digitalocean reserved_ip" && a.Is4():
		return cloudSlot{"reserved IPv4 address on a droplet", 1}
	case way == "digitalocean reserved_ip":
		return cloudSlot{"reserved IPv6 address on a droplet", 1}
	case way == "aws elastic_ip":
		_, private := message.CutOption(words, "to")
		return cloudSlot{"elastic IP on " + cmp.Or(private, "the primary address behind "+dev), 1}
	case way == "azure nic_ip" && a.Is6():
		return cloudSlot{"IPv6 address on " + dev, 1}
	case way == "hetzner alias_ip":
		return cloudSlot{"alias IPs on " + dev, 5}
	case way == "openstack floating_ip":
		return cloudSlot{"floating IP of an external network on the port behind " + dev, 1}
	}
	return cloudSlot{}
}

// checkCloudLimits warns if one node could not hold the addresses of all instances, as it must when
// the others fail. A driver's preflight refuses them too, but counts another group only while it is on the node.
func (l *loader) checkCloudLimits() {
	drivers := make(map[string]string)
	for _, c := range l.cfg.Clouds {
		drivers[c.Settings.Name] = c.Settings.Driver
	}
	used := make(map[cloudSlot]int)
	for _, in := range l.instances {
		for _, a := range in.Addresses {
			for _, by := range in.AnnouncersOf(a) {
				if len(by.Words) == 0 {
					continue
				}
				slot := slotOf(drivers[by.Name], by.Words, a.Prefix.Addr(), cmp.Or(a.Dev, in.Interface))
				if used[slot]++; slot.limit > 0 && used[slot] > slot.limit {
					l.warnf(a.Pos, "virtual address %s: %s allows only %d %s; a node that owns the addresses above cannot get this one", a.Prefix, drivers[by.Name], slot.limit, slot.what)
				}
			}
		}
	}
}
