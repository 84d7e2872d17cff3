package migrate

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

// An invitation is what one machine prints for the next. A plain join token is a valid invitation.
type invitation struct {
	token string
	// digest lets the next machine find a difference between the files before any address has moved.
	digest string
	// barred has the numbers of the instances that the cluster cannot take over; see numberOf.
	barred []string
	// masters are the VRRP masters outside the cluster that the inviting machine has heard.
	masters []netip.Addr
	// inPlace means that the cluster lets a drained machine join without preempting it.
	inPlace bool
	// naming comes last in the text.
	naming naming
}

// A naming has separate digests of the instances' names, and of all else about them.
type naming struct{ names, rest string }

const invitationMark, namingMark, inPlaceMark = "+", ".", ":"

func parseInvitation(text string) (in invitation) {
	parts := strings.Split(strings.TrimSpace(text), invitationMark)
	in.token = parts[0]
	if len(parts) > 1 {
		in.digest, in.barred = parts[1], parts[2:]
	}
	if names, rest, found := strings.Cut(parts[len(parts)-1], namingMark); found && len(in.barred) > 0 {
		in.naming, in.barred = naming{names, rest}, in.barred[:len(in.barred)-1]
	}
	for _, part := range in.barred {
		if master, err := netip.ParseAddr(part); err == nil {
			in.masters = append(in.masters, master)
		}
	}
	in.inPlace = slices.Contains(in.barred, inPlaceMark)
	in.barred = slices.DeleteFunc(in.barred, func(part string) bool { return strings.ContainsAny(part, ".:") })
	return in
}

func (in invitation) String() string {
	parts := append([]string{in.token, in.digest}, in.barred...)
	if in.inPlace {
		parts = append(parts, inPlaceMark)
	}
	for _, master := range in.masters {
		parts = append(parts, master.String())
	}
	return strings.Join(append(parts, in.naming.names+namingMark+in.naming.rest), invitationMark)
}

// differsInNames reports whether a file has the instances of the inviting machine under other names.
func (in invitation) differsInNames(c *config.Config) bool {
	own := namingOf(c)
	return own.rest == in.naming.rest && own.names != in.naming.names
}

// namingOf renames each instance after a hash of its content. The renamed instances give the digest of all but the
// names. The map from each name to that hash gives the digest of the names.
func namingOf(c *config.Config) naming {
	names, nameless := placement.Content{}, placement.InstancesOf(c)
	for i, in := range nameless {
		nameless[i] = namedByContent(in)
		names[in.Name] = nameless[i].Name
	}
	return naming{names: names.Hash()[:4], rest: placement.ContentOf(nameless, placement.HeartbeatOf(c)).Hash()[:4]}
}

func namedByContent(in state.Instance) state.Instance {
	in.Name, in.Group = "", state.DefaultGroup // a group may be named after its instance
	in.Name = placement.ContentOf([]state.Instance{in}, 0).Hash()
	return in
}

// matches reports whether a file agrees with that of the inviting machine, as far as is known.
func (in invitation) matches(c *config.Config) bool { return in.digest == "" || in.digest == digest(c) }

// bars reports whether the cluster cannot take over an instance of a matching file.
func (in invitation) bars(c *config.Config, instance *config.Instance) bool {
	return len(in.barred) > 0 && slices.Contains(in.barred, numberOf(c, instance))
}

// numberOf identifies an instance in all files with the same digest. Its name may not be safe in a shell.
func numberOf(c *config.Config, in *config.Instance) string {
	return strconv.Itoa(slices.Index(slices.Sorted(maps.Keys(c.InstancesByName())), in.Name))
}

// digest identifies the cluster-wide part of a file.
func digest(c *config.Config) string {
	return placement.ContentOf(placement.InstancesOf(c), placement.HeartbeatOf(c)).Hash()[:8]
}
