package config

import (
	"cmp"
	"net/netip"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/announce/message"
)

var cloudSettings = []setting[*Cloud]{
	word("driver", "Driver", func(c *Cloud) string { return c.Settings.Driver }),
	word("region", "Region", func(c *Cloud) string { return quoteWord(cmp.Or(c.Settings.Region, "auto")) }),
	word("project", "Project", func(c *Cloud) string { return quoteWord(cmp.Or(c.Settings.Project, "auto")) }),
	word("credentials", "Credentials", func(c *Cloud) string { return c.Settings.Credentials }),
	word("profile", "Profile", func(c *Cloud) string { return quoteWord(cmp.Or(c.Settings.Profile, "auto")) }),
	word("endpoint", "Endpoint", func(c *Cloud) string { return c.Settings.Endpoint }),
	word("metadata", "Metadata", func(c *Cloud) string { return c.Settings.Metadata }),
	number("max_moves", "MaxMoves", func(c *Cloud) int { return c.Settings.MaxMoves }),
	word("fencing", "Strict", func(c *Cloud) string {
		if c.Settings.Strict {
			return "strict"
		}
		return "fast"
	}),
	word("timeout", "Timeout", func(c *Cloud) string { return c.Timeout.String() }),
	word("verify_interval", "VerifyInterval", func(c *Cloud) string { return c.VerifyInterval.String() }),
}

var bgpSettings = []setting[*BGP]{
	word("local_as", "LocalAS", func(b *BGP) string { return strconv.FormatUint(uint64(b.Settings.LocalAS), 10) }),
	word("router_id", "RouterID", func(b *BGP) string {
		if !b.Settings.RouterID.IsValid() {
			return "auto"
		}
		return b.Settings.RouterID.String()
	}),
	word("hold_time", "HoldTime", func(b *BGP) string { return b.Settings.HoldTime.String() }),
	word("prefer_epoch", "PreferEpoch", func(b *BGP) string { return string(b.Settings.PreferEpoch) }),
	word("linger", "Linger", func(b *BGP) string { return b.Settings.Linger.String() }),
	word("communities", "Communities", func(b *BGP) string { return strings.Join(b.Settings.Communities, " ") }),
}

var neighborSettings = []setting[*message.Neighbor]{
	word("remote_as", "RemoteAS", func(r *message.Neighbor) string { return strconv.FormatUint(uint64(r.RemoteAS), 10) }),
	number("port", "Port", func(r *message.Neighbor) int { return int(r.Port) }),
	word("source", "Source", func(r *message.Neighbor) string { return validText(r.Source) }),
	word("password_file", "PasswordFile", func(r *message.Neighbor) string { return r.PasswordFile }),
	word("multihop", "Multihop", func(r *message.Neighbor) string { return numberText(r.Multihop) }),
	word("ttl_security", "TTLSecurity", func(r *message.Neighbor) string { return numberText(r.TTLSecurity) }),
}

var bfdSettings = []setting[*message.BFD]{
	word("interval", "Interval", func(b *message.BFD) string { return b.Interval.String() }),
	number("multiplier", "Multiplier", func(b *message.BFD) int { return int(b.Multiplier) }),
}

var probeSettings = []setting[*Probe]{
	word("listen", "Listen", func(p *Probe) string { return p.Listen.String() }),
	word("response", "Response", func(p *Probe) string { return string(p.Response) }),
}

// validText and numberText are "" for what is not set.
func validText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

func numberText(n uint8) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(int(n))
}

// where is the place of an announcer, or that it is the default.
func (a Announcer) where() string {
	if a.Pos == (Pos{}) {
		return "default"
	}
	return a.Pos.String()
}

// announcerBlocks shows what announce can name.
func (s *shower) announcerBlocks() {
	for _, c := range s.config.Clouds {
		s.open("cloud " + c.Settings.Name)
		showAll(s, cloudSettings, c)
		s.close()
	}
	for _, b := range s.config.BGPs {
		s.open("bgp " + b.Settings.Name)
		showAll(s, bgpSettings, b)
		for _, r := range b.Settings.Neighbors {
			s.within("neighbor "+r.Name(), func() {
				showAll(s, neighborSettings, &r)
				if r.BFD != nil {
					s.within("bfd", func() { showAll(s, bfdSettings, r.BFD) })
				}
			})
		}
		s.close()
	}
	for _, p := range s.config.Probes {
		s.open("probe " + p.Name)
		showAll(s, probeSettings, p)
		s.close()
	}
}

// within shows a block in a block.
func (s *shower) within(block string, body func()) {
	s.line(block+" {", "")
	outer := s.block
	s.block += " " + block
	s.depth++
	body()
	s.depth--
	s.block = outer
	s.line("}", "")
}
