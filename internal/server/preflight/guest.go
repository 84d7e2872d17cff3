package preflight

import (
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/guest"
	"github.com/raftvip/raftvip/internal/machine"
)

// GuestProblems names the agents of a cloud image that interfere with the addresses in plans. routes are those of
// Google's agent.
func GuestProblems(root fs.FS, cloud machine.Platform, routes []netip.Prefix, plans []api.AnnouncerPlan, onLoopback []netip.Addr) (out []doctor.Problem) {
	named := make(map[guest.Agent]bool)
	for _, plan := range plans {
		for _, a := range plan.Request.Addresses {
			answersAnyway := slices.Contains(onLoopback, a.Address)
			if i := slices.IndexFunc(routes, func(p netip.Prefix) bool { return p.Contains(a.Address) }); i >= 0 && !answersAnyway {
				out = append(out, doctor.Problem{
					Serious: true, Seen: fmt.Sprintf("Google's guest agent has added a local route for %s, so as a standby this node answers for it wherever the guard does not reach, as for its own programs", a.Address),
					Do: fmt.Sprintf("%s; then run: ip route flush table local proto %d %s", guest.StopGoogle, guest.GoogleProtocol, routes[i]),
				})
			}
			if !inMetadata(cloud, plan.Announcer, a.Words) {
				continue
			}
			for _, agent := range guest.Agents(root, cloud, a.Device) {
				if harmless := answersAnyway && agent.OnlyAnswers(); !harmless && !named[agent] {
					named[agent] = true
					out = append(out, doctor.Problem{Interface: a.Device, Seen: fmt.Sprintf("%s configures %s by itself, and its copy can outlast a move", agent.Name, a.Address), Do: agent.Stop})
				}
			}
		}
	}
	return out
}

// inMetadata reports whether the cloud lists an address in the machine's metadata, where agents find it.
func inMetadata(cloud machine.Platform, announcer string, words []string) bool {
	if strings.HasPrefix(announcer, string(config.AnnounceProbe)+" ") {
		return cloud == machine.GoogleCloud
	}
	return len(words) > 0 && slices.Contains([]string{"private_ip", "nic_ip", "alias_ip"}, words[0])
}
