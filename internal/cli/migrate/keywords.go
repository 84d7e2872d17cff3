package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// keywordNotices names the lines that load without a warning, and whose effect under keepalived a site
// can miss. checkerStays means that keepalived goes on running the virtual_server blocks.
func keywordNotices(c *config.Config, checkerStays bool) (all []notice) {
	add := func(pos config.Pos, n notice) {
		if n.loss != "" {
			all = append(all, notice{fmt.Sprintf("%s: %s", pos, n.loss), n.fix})
		}
	}
	for _, line := range c.Ignored {
		add(line.Pos, ignoredNotice(c, line, checkerStays))
	}
	for _, in := range c.Instances {
		if in.VRRP == nil {
			continue
		}
		if in.VRRP.TrackSource && c.Staged(in) {
			add(in.Pos, notice{"track_src_ip ends with VRRP, so " + in.Name + " stays on a machine that loses its source address",
				"if clients need that address, track a vrrp_script that looks for it"})
		}
	}
	return all
}

func ignoredNotice(c *config.Config, line config.IgnoredLine, checkerStays bool) notice {
	switch line.Keyword {
	case "lvs_sync_daemon", "lvs_sync_daemon_interface":
		return syncNotice(c, line, checkerStays)
	case "lvs_timeouts":
		if !checkerStays {
			return notice{"nothing will apply lvs_timeouts after a reboot", `if another program balances with IPVS, run "ipvsadm --set TCP TCPFIN UDP" at each boot`}
		}
	case "linkbeat_use_polling", "linkbeat_interfaces":
		return notice{"raftvip does not poll interfaces, so it misses a lost link that the driver does not report",
			`if "ip link" does not show NO-CARRIER without a cable, track a vrrp_script that tests the link`}
	}
	return notice{}
}

// syncNotice is about IPVS's copying of connections to the other machine. If its line names an instance,
// keepalived's VRRP process starts it, and otherwise the checker does.
func syncNotice(c *config.Config, line config.IgnoredLine, checkerStays bool) notice {
	if len(line.Args) == 0 {
		return notice{}
	}
	const loss = "the IPVS sync daemon will stop, so a failover resets the connections that IPVS balances"
	link := line.Args[0]
	if !checkerStays {
		return notice{loss, fmt.Sprintf(`if another program balances with IPVS, run "ipvsadm --start-daemon master --mcast-interface %s" at each boot, and the same with backup`, link)}
	}
	name, options := splitSyncArguments(line.Args[1:])
	if enclosing, found := strings.CutPrefix(line.Block, "vrrp_instance "); found {
		name = enclosing
	}
	if name == "" {
		return notice{}
	}
	if in := c.InstancesByName()[name]; in != nil && !slices.Contains(options, "id") {
		options = append(options, "id", fmt.Sprint(in.VirtualRouterID)) // the default beside an instance, which the other machine still uses
	}
	cured := strings.Join(append([]string{"lvs_sync_daemon", link}, options...), " ")
	return notice{loss, fmt.Sprintf("on both machines, replace that line by %q in global_defs; on a machine that is migrated already, then restart keepalived", cured)}
}

// splitSyncArguments reads [[inst] INSTANCE] [[id] NUMBER] [OPTION VALUE]...
func splitSyncArguments(words []string) (instance string, options []string) {
	for i := 0; i < len(words); i++ {
		_, notNumber := strconv.Atoi(words[i])
		switch hasValue := i+1 < len(words); {
		case hasValue && words[i] == "inst":
			instance, i = words[i+1], i+1
		case hasValue && slices.Contains([]string{"id", "maxlen", "port", "ttl", "group"}, words[i]):
			options, i = append(options, words[i], words[i+1]), i+1
		case i == 0:
			instance = words[i]
		case notNumber == nil:
			options = append(options, "id", words[i])
		}
	}
	return instance, options
}
