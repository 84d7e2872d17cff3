package placement

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// The cluster-wide configuration comes from every node's file and from commands. An old file must
// not undo later changes. So each node remembers its base: the cluster's content at the last time
// that the node's file matched it. Any difference between the base and the cluster is newer than
// the file.

// A Content is the cluster-wide configuration, flattened to keys and values.
type Content map[string]string

const (
	// HeartbeatKey is the key of heartbeat_timeout.
	HeartbeatKey = "heartbeat_timeout"
	garpKey      = "announcement schedule (garp_*)"
	groupKey     = "ownership group"
	orderKey     = "order of virtual_ipaddress"
	instanceHere = "there" // the value of an instance's own key
)

func instanceKey(name string) string { return "instance " + name }
func partKey(name, part string) string {
	return instanceKey(name) + ": " + part
}

// ContentOf flattens instances and their heartbeat timeout; a timeout of 0 is omitted. The default
// group gets no entry, because bases and members that predate ownership groups have none either.
func ContentOf(instances []state.Instance, heartbeat time.Duration) Content {
	c := make(Content)
	for _, in := range instances {
		c[instanceKey(in.Name)] = instanceHere
		c[partKey(in.Name, "virtual_router_id")] = fmt.Sprint(in.VirtualRouterID)
		c[partKey(in.Name, "vrrp")] = vrrpWord(in.VRRP)
		if g := groupName(in); g != state.DefaultGroup {
			c[partKey(in.Name, groupKey)] = g
		}
		if in.VMAC != "" {
			c[partKey(in.Name, "use_vmac")] = in.VMAC
		}
		c[partKey(in.Name, garpKey)] = fmt.Sprintf("%v", in.GARP)
		if in.VRRP != "" {
			var order []string
			for _, a := range Advertised(in) {
				order = append(order, a.String())
			}
			c[partKey(in.Name, orderKey)] = strings.Join(order, " ")
		}
		for i, name := range namesOf(in.Addresses) {
			c[partKey(in.Name, "address "+name)] = describeAddress(in.Addresses[i])
		}
	}
	if heartbeat > 0 {
		c[HeartbeatKey] = heartbeat.String()
	}
	return c
}

// fromFiles is the part of the cluster's instances that files brought in.
func fromFiles(all []state.Instance) []state.Instance {
	var out []state.Instance
	for _, in := range all {
		if in.FromFile {
			in.Addresses = slices.DeleteFunc(slices.Clone(in.Addresses), func(a state.Address) bool { return a.Added })
			out = append(out, in)
		}
	}
	return out
}

// Hash is SHA-256, in hex, of everything in the content.
func (c Content) Hash() string {
	b, err := json.Marshal(c) // sorts the keys
	if err != nil {
		panic("place: content cannot be encoded: " + err.Error()) // plain data
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Changes lists the changes from one content to the other, one per line. only, if not nil, filters
// the keys.
func Changes(before, after Content, only func(key string) bool) []string {
	keys := make(map[string]bool)
	for _, c := range []Content{before, after} {
		for k := range c {
			keys[k] = before[k] != after[k] && (only == nil || only(k))
		}
	}
	var lines []string
	moved := movedAddresses(before, after)
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if !keys[k] {
			continue
		}
		from, to := before[k], after[k]
		name, part, isPart := strings.Cut(k, ": ")
		ip, isAddress := strings.CutPrefix(part, "address ")
		other, isMoved := moved[ip]
		wholly := isPart && before[name] != after[name] // the instance itself came or went
		what := k
		if isAddress {
			what = name + ": address " + cmp.Or(to, from)
		}
		switch {
		case isAddress && isMoved && to != "":
			lines = append(lines, fmt.Sprintf("address %s moved from %s to %s", to, other, name))
		case isAddress && isMoved:
			// The move is reported under the address's new instance.
		case wholly && !isAddress, strings.HasSuffix(k, orderKey) && !sameWords(from, to):
			// The line for the instance, for vrrp or for an address covers this change.
		case part == groupKey:
			lines = append(lines, fmt.Sprintf("%s changed from %s to %s", k, cmp.Or(from, state.DefaultGroup), cmp.Or(to, state.DefaultGroup)))
		case from == "":
			lines = append(lines, what+" added")
		case to == "":
			lines = append(lines, what+" removed")
		case strings.HasSuffix(k, garpKey), strings.HasSuffix(k, orderKey):
			lines = append(lines, k+" changed")
		case isAddress:
			lines = append(lines, fmt.Sprintf("%s: address changed from %s to %s", name, from, to))
		default:
			lines = append(lines, fmt.Sprintf("%s changed from %s to %s", k, from, to))
		}
	}
	return lines
}

// sameWords tells whether two lists have the same words, in whatever order.
func sameWords(a, b string) bool {
	as, bs := strings.Fields(a), strings.Fields(b)
	slices.Sort(as)
	slices.Sort(bs)
	return slices.Equal(as, bs)
}

// movedAddresses returns the addresses that changed instance, with the key of the other instance.
func movedAddresses(before, after Content) map[string]string {
	in := func(c Content, other Content) map[string]string {
		out := make(map[string]string)
		for k := range c {
			name, part, _ := strings.Cut(k, ": ")
			if ip, ok := strings.CutPrefix(part, "address "); ok && other[k] == "" {
				out[ip] = name
			}
		}
		return out
	}
	was, is := in(before, after), in(after, before)
	maps.DeleteFunc(was, func(ip, _ string) bool { _, ok := is[ip]; return !ok })
	return was
}

// undone lists the newer cluster changes that a file would undo: the keys in which the cluster
// differs from both the base and the file. Without a base, all content from files counts as newer.
func undone(base, cluster, file Content) []string {
	return Changes(base, cluster, func(k string) bool {
		if _, says := file[k]; k == HeartbeatKey && (!says || base[k] == "") {
			return false
		}
		return file[k] != cluster[k]
	})
}

// Agree reports whether the cluster's configuration matches the file.
func Agree(cluster, file Content) bool {
	without := maps.Clone(cluster)
	if _, says := file[HeartbeatKey]; !says {
		delete(without, HeartbeatKey)
	}
	return maps.Equal(without, file)
}

// ClusterContent returns the part of the cluster's configuration that came from files.
func ClusterContent(s *state.State) Content {
	return ContentOf(fromFiles(s.Instances), s.Heartbeat.Configured)
}

// maxListed is how many changes a sentence names.
const maxListed = 5

// RefuseOlder refuses, with state.CodeOlder, a file that would undo newer changes. base is
// nil where file and cluster never agreed.
func RefuseOlder(base Content, s *state.State, file Content) error {
	lines := undone(base, ClusterContent(s), file)
	if len(lines) == 0 {
		return nil
	}
	if n := len(lines) - maxListed; n > 0 {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", n))
	}
	since := "since the file was last applied on this node"
	if base == nil {
		since = "without this file, which was never applied on this node"
	}
	return state.Refuse(state.CodeOlder, `bring the file up to date ("raftvip status" shows the differences), or repeat with --force`,
		"the file would undo changes of the cluster that were made %s: %s", since, strings.Join(lines, "; "))
}
