package config

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// An Announcement is the word after announce.
type Announcement string

// Announcements.
const (
	AnnounceARP   Announcement = "arp"   // gratuitous ARP and unsolicited neighbour advertisement
	AnnounceProbe Announcement = "probe" // answers to a load balancer's health check
	AnnounceBGP   Announcement = "bgp"
	AnnounceCloud Announcement = "cloud"
	AnnounceExec  Announcement = "exec" // a driver of the operator's own
	AnnounceNone  Announcement = "none"
)

const announceAllowed = `arp, probe NAME, bgp NAME, cloud NAME [WORDS], exec "COMMAND" or none`

// An Announcer says how the network learns where addresses are: announce and what follows.
type Announcer struct {
	Pos  Pos
	Kind Announcement
	// Name is the name of the probe, bgp or cloud block, or "".
	Name string
	// Words are passed to the cloud driver with the addresses.
	Words []string
	// Driver is the command of exec, else nil.
	Driver *Hook
}

// OnFailure selects what the owner does when its addresses cannot be announced.
type OnFailure string

// Values of on_announce_failure.
const (
	FailureTransfer OnFailure = "transfer" // transfer ownership to a node that can announce the addresses
	FailureKeep     OnFailure = "keep"     // only report the failure
	FailureFault    OnFailure = "fault"    // the node must not own
)

// AnnouncersOf returns the announcers of an address: its own, or else the instance's. The result is
// never empty.
func (in *Instance) AnnouncersOf(a Address) []Announcer {
	if len(a.Announcers) > 0 {
		return a.Announcers
	}
	return in.Announcers
}

// announceKeyword declares the announcers of an instance.
func (in *Instance) announceKeyword() keyword {
	return keyword{name: "announce", many: true, read: func(l *loader, n *syntax.Node) {
		in.Announcers, _ = l.announcers(n.Pos, n.Words, in.Announcers)
	}, show: func(s *shower) {
		for _, a := range in.Announcers {
			s.item("announce "+a.text(), a.Pos)
		}
	}}
}

// isAnnounce reports whether a word starts an announcer. A quoted "announce" is a driver argument.
func isAnnounce(w syntax.Word) bool { return w.Text == "announce" && !w.Quoted }

// announcers reads the rest of a line that starts with announce, and appends the result to all.
func (l *loader) announcers(pos Pos, words []syntax.Word, all []Announcer) ([]Announcer, bool) {
	ok := true
	for len(words) > 0 {
		rest := words[1:]
		end := slices.IndexFunc(rest, isAnnounce)
		if end < 0 {
			end = len(rest)
		}
		a, good := l.announcer(pos, rest[:end])
		words, ok = rest[end:], ok && good
		switch {
		case !good:
		case slices.ContainsFunc(all, func(b Announcer) bool { return a.text() == b.text() }):
			l.warnf(pos, "announce %s: written twice; the second is ignored", a.Kind)
		default:
			all = append(all, a)
		}
	}
	return all, ok
}

// announcer reads what follows one announce.
func (l *loader) announcer(pos Pos, words []syntax.Word) (a Announcer, ok bool) {
	if len(words) == 0 {
		l.errorf(pos, "announce: missing value; must be %s", announceAllowed)
		return a, false
	}
	a = Announcer{Pos: pos, Kind: Announcement(words[0].Text)}
	rest := words[1:]
	switch a.Kind {
	case AnnounceARP, AnnounceNone:
	case AnnounceProbe, AnnounceBGP, AnnounceCloud:
		if len(rest) == 0 || rest[0].Text == "" {
			l.errorf(pos, "announce %s: missing name; must be that of a %s block", a.Kind, a.Kind)
			return a, false
		}
		a.Name, rest = rest[0].Text, rest[1:]
	case AnnounceExec:
		a.Driver = l.driverCommand(pos, "announce exec", rest)
		return a, a.Driver != nil
	default:
		l.errorf(pos, "announce %s: must be %s", quoteUnknown(words[0].Text), announceAllowed)
		return a, false
	}
	for _, w := range rest {
		switch {
		case !w.Quoted && isAddressWord(w.Text):
			l.errorf(pos, "announce %s: %s must come before announce, which takes the rest of the line", a.Kind, w.Text)
			return a, false
		case a.Kind != AnnounceCloud:
			l.errorf(pos, "announce %s: unknown word %s; only another announce may follow", a.Kind, quoteUnknown(w.Text))
			return a, false
		}
		a.Words = append(a.Words, unquoted(w))
	}
	return a, true
}

// driverCommand reads "COMMAND" [USER [GROUP]]. It returns nil after an error.
func (l *loader) driverCommand(pos Pos, keyword string, words []syntax.Word) *Hook {
	if len(words) == 0 || strings.TrimSpace(words[0].Text) == "" {
		l.errorf(pos, "%s: missing command; must be a command in double quotes", keyword)
		return nil
	}
	argv := l.arguments(pos, keyword, unquoted(words[0]))
	switch {
	case argv == nil:
		return nil
	case strings.HasPrefix(argv[0], "<"):
		l.errorf(pos, "%s %s: must be a command", keyword, shorten(argv[0]))
		return nil
	case len(words) > 3:
		l.errorf(pos, "%s: only a user and a group may follow the command; a command with arguments must be in double quotes as a whole", keyword)
		return nil
	}
	h := &Hook{Pos: pos, Keyword: keyword, Argv: argv}
	if len(words) > 1 {
		h.User = words[1].Text
	}
	if len(words) > 2 {
		h.Group = words[2].Text
	}
	h.dropStrayArguments()
	return h
}

// unquoted is a word with its escapes replaced.
func unquoted(w syntax.Word) string {
	text := w.Text
	if w.Quoted {
		text = `"` + text + `"`
	}
	words, err := syntax.SplitCommand(text)
	if err != nil || len(words) != 1 {
		return w.Text // it ends with a backslash, or has quotes of its own
	}
	return words[0]
}

// text is an announcer as it is written after announce.
func (a Announcer) text() string {
	text := string(a.Kind)
	if a.Driver != nil {
		return text + " " + a.Driver.text()
	}
	for _, w := range append([]string{a.Name}, a.Words...) {
		if w == "" && a.Name == "" {
			continue
		}
		if isAddressWord(w) {
			w = strconv.Quote(w)
		} else {
			w = quoteWord(w)
		}
		text += " " + w
	}
	return text
}

// quoteWord quotes a word that would otherwise be parsed differently or split.
func quoteWord(w string) string {
	if w == "" || strings.ContainsAny(w, " \t\v\f\"'\\{}#!$") {
		return strconv.Quote(w)
	}
	return w
}

// resolveAnnouncers finds the blocks that an instance's announcers refer to, and checks that the
// announcers can be combined.
func (l *loader) resolveAnnouncers(in *instanceBlock) {
	if len(in.Announcers) == 0 {
		in.Announcers = []Announcer{{Kind: AnnounceARP}}
	}
	l.checkAnnouncers(in, in.Announcers)
	for _, a := range in.Addresses {
		l.checkAnnouncers(in, a.Announcers)
		l.checkLinkLocal(a, in.AnnouncersOf(a))
	}
	if pos, ok := l.cfg.Written["vrrp_instance "+in.Name+"/on_announce_failure"]; ok && !in.NeedsAnnouncers() {
		l.warnf(pos, "on_announce_failure: has no effect when arp is the only announcer")
		in.OnAnnounceFailure = FailureTransfer
	}
}

// announced returns the kinds of announcers of all addresses. Their names and block settings are
// local to each node.
func (in *Instance) announced() string {
	var kinds []string
	for _, a := range in.Addresses {
		for _, by := range in.AnnouncersOf(a) {
			kinds = append(kinds, string(by.Kind))
		}
	}
	slices.Sort(kinds)
	return cmp.Or(strings.Join(slices.Compact(kinds), " and "), string(AnnounceNone))
}

// NeedsAnnouncers reports whether any address uses an announcer other than ARP.
func (in *Instance) NeedsAnnouncers() bool {
	beyond := func(a Announcer) bool { return a.Kind != AnnounceARP && a.Kind != AnnounceNone }
	return slices.ContainsFunc(in.Announcers, beyond) ||
		slices.ContainsFunc(in.Addresses, func(a Address) bool { return slices.ContainsFunc(a.Announcers, beyond) })
}

// checkAnnouncers checks those of one list.
func (l *loader) checkAnnouncers(in *instanceBlock, all []Announcer) {
	for _, a := range all {
		switch {
		case a.Kind == AnnounceNone && len(all) > 1:
			l.errorf(a.Pos, "announce none: cannot be combined with other announcers")
		case a.Kind != AnnounceARP && in.vrrp != nil && in.vrrp.Mode == VRRPOnly:
			l.errorf(a.Pos, "announce %s: with vrrp only there is no lease to end the announcement; must be arp", a.Kind)
		case a.Driver != nil:
			l.checkDriver(a.Driver)
		case a.Name != "":
			l.useAnnouncer(a)
		}
	}
}

// checkLinkLocal checks that a link-local address is announced only on its link.
func (l *loader) checkLinkLocal(a Address, all []Announcer) {
	for _, by := range all {
		if a.Prefix.Addr().IsLinkLocalUnicast() && (by.Kind == AnnounceBGP || by.Kind == AnnounceCloud) {
			l.errorf(a.Pos, "virtual address %s: announce %s %s: a link-local address cannot be routed; must have announce arp on its line", a.Prefix, by.Kind, shorten(by.Name))
		}
	}
}

// checkDriver checks the command of exec as that of a script is checked.
func (l *loader) checkDriver(h *Hook) {
	if h.User != "" && !l.knownUser(h.User, h.Group) {
		l.errorf(h.Pos, "%s: no user %s; a user and a group, or UID GID, may follow the command", h.Keyword, shorten(joinWords(h.User, h.Group)))
		return
	}
	c := command{
		keyword: h.Keyword, pos: h.Pos, argv: h.Argv, user: h.User,
		refuse: func(format string, args ...any) {
			l.absentf(h.Pos, func() []string { return nil }, format, args...)
		},
	}
	l.checkCommand(c)
	l.adviseCommand(c)
}

// An announcerBlock is a probe, bgp or cloud block as announce names it.
type announcerBlock struct {
	pos  Pos
	used bool
}

// newAnnouncer registers a block. It returns false if the name is taken.
func (l *loader) newAnnouncer(kind Announcement, n *syntax.Node) (name string, ok bool) {
	if name, ok = l.name(n); !ok {
		return "", false
	}
	all := l.announcerBlocks[kind]
	if first := all[name]; first != nil {
		l.errorf(n.Pos, "%s %s: defined before, at %s; names must be unique", kind, shorten(name), first.pos)
		return "", false
	}
	if all == nil {
		all = map[string]*announcerBlock{}
		l.announcerBlocks[kind] = all
	}
	all[name] = &announcerBlock{pos: n.Pos}
	l.block = string(kind) + " " + name
	return name, true
}

// useAnnouncer finds the block that an announcer names.
func (l *loader) useAnnouncer(a Announcer) {
	all := l.announcerBlocks[a.Kind]
	if b := all[a.Name]; b != nil {
		b.used = true
		l.checkWords(a)
		return
	}
	hint := ""
	if best := nearest(a.Name, slices.Sorted(maps.Keys(all))); best != "" {
		hint = "; did you mean " + shorten(best) + "?"
		all[best].used = true
	}
	l.errorf(a.Pos, "announce %s %s: no such %s block; must be the name of one%s", a.Kind, shorten(a.Name), a.Kind, hint)
}

// checkWords validates the words that are passed to a cloud driver.
func (l *loader) checkWords(a Announcer) {
	for _, c := range l.cfg.Clouds {
		if d, known := message.CloudDrivers[c.Settings.Driver]; known && a.Kind == AnnounceCloud && c.Settings.Name == a.Name {
			if err := d.CheckWords(a.Words); err != nil {
				l.errorf(a.Pos, "announce cloud %s: %v", shorten(a.Name), err)
			}
		}
	}
}

// unusedAnnouncers warns about unused blocks, unless a line with an error may refer to them.
func (l *loader) unusedAnnouncers() {
	for _, a := range l.cfg.Static.Addresses {
		if len(a.Announcers) > 0 {
			l.errorf(a.Pos, "static_ipaddress: announce: a static address has no owner to announce; allowed in virtual_ipaddress")
		}
	}
	if HasErrors(l.diags) {
		return
	}
	for _, kind := range []Announcement{AnnounceCloud, AnnounceBGP, AnnounceProbe} {
		for _, name := range slices.Sorted(maps.Keys(l.announcerBlocks[kind])) {
			if b := l.announcerBlocks[kind][name]; !b.used {
				l.warnf(b.pos, "%s %s: not used by any announce line; it has no effect", kind, shorten(name))
			}
		}
	}
}
