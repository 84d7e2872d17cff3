package config

import (
	"fmt"
	"slices"
	"strings"
)

// Changes lists the settings that differ from the previous configuration, one per line. It omits
// passwords, and also commands, which may contain passwords.
func Changes(before, after *Config) []string {
	old, was := splitBlocks(show(before).shown)
	now, is := splitBlocks(show(after).shown)
	oldSecrets, newSecrets := secrets(before), secrets(after)
	var lines []string
	for _, block := range old {
		if is[block] == nil {
			lines = append(lines, block+" removed")
			continue
		}
		lines = append(lines, changesIn(block, was[block], is[block])...)
		if oldSecrets[block] != newSecrets[block] {
			lines = append(lines, block+": authentication changed")
		}
	}
	for _, block := range now {
		if was[block] == nil {
			lines = append(lines, block+" added")
		}
	}
	return append(lines, after.Raft.Register.changedArguments(before.Raft.Register)...)
}

// splitBlocks returns the names of the blocks in order, and the lines of each.
func splitBlocks(all []shown) (names []string, lines map[string][]shown) {
	lines = make(map[string][]shown)
	for _, l := range all {
		if lines[l.block] == nil {
			names = append(names, l.block)
		}
		lines[l.block] = append(lines[l.block], l)
	}
	return names, lines
}

// onlyIn returns the lines that other lacks.
func onlyIn(lines, other []shown) []shown {
	has := make(map[shown]bool, len(other))
	for _, l := range other {
		has[l] = true
	}
	return slices.DeleteFunc(slices.Clone(lines), func(l shown) bool { return has[l] })
}

func changesIn(block string, was, is []shown) (lines []string) {
	type setting struct{ list, keyword string }
	gone, come := onlyIn(was, is), onlyIn(is, was)
	unpaired, paired := make(map[setting][]int), make([]bool, len(come)) // indexes of come
	for i, c := range come {
		key := setting{c.list, keywordOf(c)}
		unpaired[key] = append(unpaired[key], i)
	}
	for _, l := range gone {
		key := setting{l.list, keywordOf(l)}
		if len(unpaired[key]) == 0 {
			lines = append(lines, block+": "+l.whole()+" removed")
			continue
		}
		i := unpaired[key][0]
		unpaired[key], paired[i] = unpaired[key][1:], true
		if _, value, _ := strings.Cut(withoutDriver(l.text), " "); isCommand(l) {
			lines = append(lines, block+": "+keywordOf(l)+" changed")
		} else {
			lines = append(lines, block+": "+come[i].whole()+", was "+value)
		}
	}
	for i, c := range come {
		if !paired[i] {
			lines = append(lines, block+": "+c.whole()+" added")
		}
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

// secrets returns the instances' secrets by block, for comparison only.
func secrets(c *Config) map[string]string {
	all := make(map[string]string)
	for _, in := range c.Instances {
		if in.VRRP == nil {
			continue
		}
		block := "vrrp_instance " + in.Name
		all[block] = in.VRRP.Password
		if in.VRRP.HMAC != nil {
			all[block] = fmt.Sprint(in.VRRP.HMAC.Keys)
		}
	}
	return all
}
