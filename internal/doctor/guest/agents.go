// Package guest finds the agents of cloud images that configure a virtual address by themselves.
package guest

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/machine"
)

// An Agent is a program that configures the addresses which a cloud has assigned to the machine.
type Agent struct {
	Name string
	// Stop says how to keep it from doing so.
	Stop string
}

const amazonAgent, googleAgent = "amazon-ec2-net-utils", "Google's guest agent"

// OnlyAnswers reports whether the agent adds just a local route or a /32, which does no more than a copy on lo.
// The copy of another agent may become the source of the machine's own connections.
func (a Agent) OnlyAnswers() bool { return a.Name == amazonAgent || a.Name == googleAgent }

// StopGoogle says how to stop Google's guest agent from adding local routes.
const StopGoogle = `set "ip_forwarding = false" under [NetworkInterfaces] in /etc/default/instance_configs.cfg, and run ` +
	`"ggactl_plugin coreplugin restart" (before agent 20250901.00: "systemctl restart google-guest-agent")`

// Agents returns the agents that the files below root enable for an interface in a cloud. The cloud
// does not know lo, so that stands for every interface.
func Agents(root fs.FS, cloud machine.Platform, link string) []Agent {
	f := files{root}
	found := f.agents(cloud, link)
	if link != "lo" {
		return found
	}
	links, _ := fs.ReadDir(root, "sys/class/net") // unreadable counts as absent
	for _, l := range links {
		found = append(found, slices.DeleteFunc(f.agents(cloud, l.Name()), func(a Agent) bool { return slices.Contains(found, a) })...)
	}
	return found
}

func (f files) agents(cloud machine.Platform, link string) (found []Agent) {
	// networkd ignores the agent's drop-in in /run if /etc has one of the same name.
	mask := "etc/systemd/network/70-" + link + ".network.d/ec2net_alias.conf"
	if cloud == machine.AWS && f.exist("run/systemd/network/70-"+link+".network.d/eni.conf") && !f.exist(mask) {
		found = append(found, Agent{amazonAgent, "in a root shell, run: install -D -m 644 /dev/null /" + mask + " && networkctl reload"})
	}
	if cloud == machine.Azure && f.cloudInit("apply_network_config", "apply_network_config_for_secondary_ips") {
		found = append(found, Agent{"cloud-init", `put "datasource: {Azure: {apply_network_config_for_secondary_ips: false}}" into /etc/cloud/cloud.cfg.d/99-raftvip.cfg`})
	}
	if cloud == machine.AWS && f.cloudInit("apply_full_imds_network_config") {
		found = append(found, Agent{"cloud-init", `put "datasource: {Ec2: {apply_full_imds_network_config: false}}" into /etc/cloud/cloud.cfg.d/99-raftvip.cfg`})
	}
	if cloud == machine.OracleCloud && f.ocid() {
		found = append(found, Agent{"ocid", `in a root shell, run: printf '[vnic]\nenabled = false\n' >/etc/oci-utils.conf.d/99-raftvip.conf && systemctl restart ocid`})
	}
	if cloud == machine.GoogleCloud && f.exist("usr/bin/google_guest_agent*") &&
		!off(f.setting("ip_forwarding", "etc/default/instance_configs.cfg.distro", "etc/default/instance_configs.cfg.template", "etc/default/instance_configs.cfg")) {
		found = append(found, Agent{googleAgent, StopGoogle})
	}
	if f.exist("etc/systemd/system/*.wants/nm-cloud-setup.*") {
		found = append(found, Agent{"nm-cloud-setup", "run: systemctl disable --now nm-cloud-setup.service nm-cloud-setup.timer"})
	}
	if file := f.cloudNetconfig(link); file != "" {
		found = append(found, Agent{"cloud-netconfig", "set CLOUD_NETCONFIG_MANAGE=no in /" + file})
	}
	return found
}

// files reads other programs' settings. A file that cannot be read counts as absent.
type files struct{ fs.FS }

// cloudInit reports whether cloud-init configures the network, and none of the keys is off.
func (f files) cloudInit(keys ...string) bool {
	setting := func(key string) string { return f.setting(key, "etc/cloud/cloud.cfg", "etc/cloud/cloud.cfg.d/*.cfg") }
	return f.exist("etc/cloud/cloud.cfg") && !f.exist("etc/cloud/cloud-init.disabled") && setting("config") != "disabled" &&
		!slices.ContainsFunc(keys, func(key string) bool { return off(setting(key)) })
}

// cloudNetconfig returns the file in which to turn SUSE's agent off, or "" if it leaves the interface alone.
// With wicked it reads the interface's file. With NetworkManager, as on SLES 16, it reads its defaults.
func (f files) cloudNetconfig(link string) string {
	const key, defaults = "CLOUD_NETCONFIG_MANAGE", "etc/default/cloud-netconfig"
	ifcfg := "etc/sysconfig/network/ifcfg-" + link
	switch {
	case !f.exist("etc/systemd/system/*.wants/NetworkManager.service") && f.setting(key, ifcfg) == "yes":
		return ifcfg
	case !f.exist("etc/systemd/system/*.wants/wicked.service") && f.setting(key, "usr/"+defaults, defaults) == "yes":
		return defaults
	}
	return ""
}

// ocid reports whether Oracle's agent configures interfaces. Each of its sections has a key "enabled".
func (f files) ocid() bool {
	inSection := regexp.MustCompile(`(?m)^\[vnic\][^[]*?^enabled[ \t]*[:=][ \t]*(\w+)`)
	return f.exist("etc/systemd/system/*.wants/ocid.service") && !off(f.last(inSection, "etc/oci-utils.conf.d/*"))
}

func (f files) exist(pattern string) bool {
	names, _ := fs.Glob(f.FS, pattern)
	return len(names) > 0
}

// setting returns the last value of a key in shell, INI or YAML files, in lower case, or "".
func (f files) setting(key string, patterns ...string) string {
	return f.last(regexp.MustCompile(`(?m)^[^#;\n]*\b`+key+`[ \t]*[:=][ \t]*["']?(\w+)`), patterns...)
}

func (f files) last(assignment *regexp.Regexp, patterns ...string) (value string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(f.FS, pattern)
		for _, name := range names {
			text, _ := fs.ReadFile(f.FS, name)
			for _, m := range assignment.FindAllSubmatch(text, -1) {
				value = strings.ToLower(string(m[1]))
			}
		}
	}
	return value
}

func off(value string) bool { return slices.Contains([]string{"false", "no", "off", "0"}, value) }
