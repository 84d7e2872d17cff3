package config

import (
	"fmt"
	"slices"
	"strings"
)

// Changes lists the settings that differ from the previous configuration, one per line. It omits
// passwords, and also commands, which may contain passwords.
func Changes(before, after *Config) []string {
	was, is := show(before).shown, show(after).shown
	blocks := func(all []shown) (names []string) {
		for _, l := range all {
			if !slices.Contains(names, l.block) {
				names = append(names, l.block)
			}
		}
		return names
	}
	old, now := blocks(was), blocks(is)
	var lines []string
	for _, block := range slices.Concat(old, slices.DeleteFunc(slices.Clone(now), func(b string) bool { return slices.Contains(old, b) })) {
		switch {
		case !slices.Contains(now, block):
			lines = append(lines, block+" removed")
		case !slices.Contains(old, block):
			lines = append(lines, block+" added")
		default:
			lines = append(lines, changesIn(block, was, is)...)
			if secrets(before, block) != secrets(after, block) {
				lines = append(lines, block+": authentication changed")
			}
		}
	}
	return append(lines, after.Raft.Register.changedArguments(before.Raft.Register)...)
}

func changesIn(block string, was, is []shown) (lines []string) {
	only := func(all, other []shown) []shown {
		return slices.DeleteFunc(slices.Clone(all), func(l shown) bool { return l.block != block || slices.Contains(other, l) })
	}
	gone, come := only(was, is), only(is, was)
	for _, l := range gone {
		i := slices.IndexFunc(come, func(c shown) bool { return c.list == l.list && keywordOf(c) == keywordOf(l) })
		if i < 0 {
			lines = append(lines, block+": "+l.whole()+" removed")
			continue
		}
		if _, value, _ := strings.Cut(withoutDriver(l.text), " "); isCommand(l) {
			lines = append(lines, block+": "+keywordOf(l)+" changed")
		} else {
			lines = append(lines, block+": "+come[i].whole()+", was "+value)
		}
		come = slices.Delete(come, i, i+1)
	}
	for _, c := range come {
		lines = append(lines, block+": "+c.whole()+" added")
	}
	return lines
}

func keywordOf(l shown) string {
	keyword, _, _ := strings.Cut(l.text, " ")
	return keyword
}

// whole returns the line with the keyword of its list, and without any command.
func (l shown) whole() string {
	if isCommand(l) {
		return keywordOf(l)
	}
	return strings.TrimSpace(l.list + " " + withoutDriver(l.text))
}

// withoutDriver leaves out the command of "announce exec", which the rest of a line may be.
func withoutDriver(text string) string {
	before, _, found := strings.Cut(text, "announce exec ")
	if found {
		return before + "announce exec"
	}
	return text
}

func isCommand(l shown) bool {
	keyword := keywordOf(l)
	return l.list == "" && (keyword == "script" || keyword == "command" || strings.HasPrefix(keyword, "notify") || strings.HasSuffix(keyword, "_script"))
}

// secrets returns an instance's secrets, for comparison only.
func secrets(c *Config, block string) (all string) {
	for _, in := range c.Instances {
		if "vrrp_instance "+in.Name != block || in.VRRP == nil {
			continue
		}
		all = in.VRRP.Password
		if in.VRRP.HMAC != nil {
			all = fmt.Sprint(in.VRRP.HMAC.Keys)
		}
	}
	return all
}
