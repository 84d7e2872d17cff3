package config_test

import (
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// The tests in this file are about files that were written for other systems, and for other versions of keepalived.

// instanceWith returns a file with further lines in global_defs and in its instance.
func instanceWith(global, instance string) string {
	return fmt.Sprintf("global_defs {\n%s\n}\nvrrp_instance V {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n%s\n}\n", global, instance)
}

func checkedBy(command string) string {
	return "vrrp_script s {\nscript " + command + "\n}\n" + instanceWith("", "track_script { s }")
}

func diagnose(text string) string {
	_, diags := config.LoadBytes("x", []byte(text), machine())
	return list(diags)
}

// withShell returns a machine whose sh is a link to a shell.
func withShell(shell string) config.Options {
	opt := machine()
	lstat := opt.Lstat
	opt.Lstat = func(path string) (script.FileStat, error) {
		switch path {
		case "/usr/bin/sh":
			return script.FileStat{Mode: fs.ModeSymlink | 0o777, Target: shell}, nil
		case "/usr/bin/bash", "/usr/bin/dash":
			return script.FileStat{Mode: 0o755}, nil
		}
		return lstat(path)
	}
	return opt
}

func TestChecksOfAPortRunInShAndWarnUnlessItIsBash(t *testing.T) {
	for _, tt := range []struct {
		command, sh string
		want        []string
		warns       bool
	}{
		{`"</dev/tcp/127.0.0.1/80"`, "bash", []string{"/bin/sh", "-c", "</dev/tcp/127.0.0.1/80"}, false},
		{`"</dev/tcp/127.0.0.1/80"`, "dash", []string{"/bin/sh", "-c", "</dev/tcp/127.0.0.1/80"}, true},
		{`"< /dev/udp/::1/53"`, "/bin/bash", []string{"/bin/sh", "-c", "</dev/udp/::1/53"}, false},
		{`"sh -c 'exec 3<>/dev/tcp/::1/80'"`, "dash", []string{"sh", "-c", "exec 3<>/dev/tcp/::1/80"}, true},
		{`"/bin/bash -c '</dev/tcp/::1/80'"`, "dash", []string{"/bin/bash", "-c", "</dev/tcp/::1/80"}, false},
		{`"/bin/sh -c 'echo $0 | bash' </dev/tcp/::1/80"`, "dash", []string{"/bin/sh", "-c", "echo $0 | bash", "</dev/tcp/::1/80"}, false},
		{`"</run/ready"`, "dash", []string{"</run/ready"}, false},
	} {
		cfg := load(t, checkedBy(tt.command), withShell(tt.sh))
		if got := cfg.Scripts[0].Argv; !slices.Equal(got, tt.want) || len(cfg.Warnings) > 0 != tt.warns {
			t.Errorf("script %s where sh is %s: got %q and warnings %q; want %q, a warning: %v", tt.command, tt.sh, got, list(cfg.Warnings), tt.want, tt.warns)
		}
	}
}

// TestAdviceAgainstStrictKeepsWhatPeersAccept: the peers still run with vrrp_strict, so they send no password and demand signatures.
func TestAdviceAgainstStrictKeepsWhatPeersAccept(t *testing.T) {
	const hmac = "auth_hmac {\nkey 1 0123456789abcdef0123456789abcdef\nactive_key 1\nmode %s\n}"
	for _, lines := range []string{
		"",
		"authentication {\nauth_type PASS\nauth_pass example\n}",
		"authentication {\nauth_type AH\nauth_pass example\n}",
		fmt.Sprintf(hmac, "receive-only"),
		fmt.Sprintf(hmac, "enforce"),
	} {
		file := func(lines string) string {
			return instanceWith("vrrp_strict", "vrrp hybrid\nunicast_peer { 10.0.0.9 }\n"+lines)
		}
		advice := regexp.MustCompile(`vrrp_strict forbids it.*`).FindString(diagnose(file(lines)))
		edited := lines
		if strings.Contains(advice, "remove its authentication block") {
			edited = ""
		}
		if strings.Contains(advice, "write mode enforce") {
			edited = fmt.Sprintf(hmac, "enforce")
		}
		if strings.Contains(advice, "write strict_mode off") {
			edited += "\nstrict_mode off"
		}
		v := load(t, file(edited), machine()).Instances[0].VRRP
		if v.Password != "" || v.AHPos != (config.Pos{}) || v.HMAC != nil && v.HMAC.Mode != config.HMACEnforce {
			t.Errorf("with %q, the advice %q leads to other authentication than that of a strict peer", lines, advice)
		}
	}
}

func TestMessagesAreTrueForAnInstanceThatSpeaksVRRP(t *testing.T) {
	const unicast3 = "vrrp hybrid\nversion 3\nunicast_peer { 10.0.0.9 }\n"
	for _, tt := range []struct{ global, instance, want, never string }{
		{"process_name ka", "", "note: process_name: accepted", "unknown"},
		{"log_unknown_vrids\ndisable_local_igmp\nvrrp_rx_bufs_policy MTU\nvrrp_rx_bufs_multiplier 3", "vrrp only\nkernel_rx_buf_size 9999", "note: kernel_rx_buf_size", "only by VRRP"},
		{"", "vrrp only\ntimer_expired_backup\nthread_timer_expired", "note: timer_expired_backup", "two owners"},
		{"", "vrrp only\nold_unicast_checksum", "note: old_unicast_checksum", "only by VRRP"},
		{"", "vrrp only\nunicast_peer { 10.0.0.9 }\nold_unicast_checksum", "note: old_unicast_checksum", "warning"},
		{"", unicast3 + "old_unicast_checksum", "write version 2 on all routers", "only by VRRP"},
		{"", unicast3 + "old_unicast_checksum", "stop the backups first", "only by VRRP"},
		{"", unicast3 + "old_unicast_checksum never", "note: old_unicast_checksum", "warning"},
		{"", "old_unicast_checksum", "used only by VRRP", "warning"},
		{"vrrp_delay_after_boot 60", "vrrp only", "", "no effect"},
		{"", "virtual_ipaddress_excluded {\n0.0.0.0 dev eth1\n}", "remove the line", "must be"},
		{"", "virtual_ipaddress {\n0.0.0.0 dev eth1\n}", "name that interface in track_interface", "must be"},
		{"", "vrrp only\nauth_hmac {\nkey 1 file:${_ENV CREDENTIALS_DIRECTORY}/vrrp_key\nactive_key 1\n}", "LoadCredential=", "open /vrrp_key"},
	} {
		if got := diagnose(instanceWith(tt.global, tt.instance)); !strings.Contains(got, tt.want) || strings.Contains(got, tt.never) {
			t.Errorf("%q and %q: got\n%swant %q, and not %q", tt.global, tt.instance, got, tt.want, tt.never)
		}
	}
}

func TestWarningNamesTheVersionsThatReadBackslashesOtherwise(t *testing.T) {
	for command, want := range map[string]string{
		`"/usr/bin/pgrep -x haproxy"`:          "",
		`"/usr/bin/pgrep 'a b'"`:               "",
		`"/usr/bin/pgrep a\.b"`:                "",
		`"/usr/bin/pgrep \"a b\""`:             "2.4.3",
		`"/usr/bin/pgrep a\\ b"`:               "2.4.3",
		`"/usr/bin/pgrep 'a\\.b'"`:             "2.2.7",
		`"/usr/bin/pgrep \x41b"`:               "2.2.7",
		`'/usr/bin/pgrep a\\\\b'`:              "2.2.7",
		`"/usr/bin/pgrep 'secret\\\\.b'"`:      "2.2.7",
		`"/usr/bin/pgrep \"'secret\" 'a\\.b'"`: "2.2.7 and 2.4.3",
	} {
		said := diagnose(checkedBy(command))
		var got string
		if m := regexp.MustCompile(`warning: script: keepalived (.*) reads? the backslashes`).FindStringSubmatch(said); m != nil {
			got = m[1]
		}
		if got != want || strings.Contains(said, "secret") {
			t.Errorf("script %s: got %q, want a warning about the versions %q, without the arguments", command, said, want)
		}
	}
}

func TestNamesThatTheClusterRefusesAreErrors(t *testing.T) {
	const instance = "vrrp_instance %s {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n%s\n}\n"
	longest := strings.Repeat("n", min(state.MaxInstanceName, state.MaxGroupName))
	group := func(name string) string {
		return "raft {\nownership separate\n}\nvrrp_sync_group " + name + " {\ngroup { V }\n}\n" + fmt.Sprintf(instance, "V", "")
	}
	for _, tt := range []struct {
		what, text string
		refused    bool
	}{
		{"an instance of 255 bytes", fmt.Sprintf(instance, longest, ""), false},
		{"an instance of 256 bytes", fmt.Sprintf(instance, longest+"n", ""), true},
		{"an instance that is not replicated", fmt.Sprintf(instance, longest+"n", "vrrp only"), false},
		{"an instance in Latin-1", fmt.Sprintf(instance, "b\xfcro", ""), true},
		{"an instance in UTF-8", fmt.Sprintf(instance, "büro", ""), false},
		{"a group of 255 bytes", group(longest), false},
		{"a group of 256 bytes", group(longest + "n"), true},
	} {
		if got := diagnose(tt.text); strings.Contains(got, "255 bytes of printable text") != tt.refused {
			t.Errorf("%s: got %q, want a refusal: %v", tt.what, got, tt.refused)
		}
	}
}

// TestFilesOfTheLastReleaseStillLoad has lines that did nothing in 0.9.0. Their new meaning must not refuse the file.
func TestFilesOfTheLastReleaseStillLoad(t *testing.T) {
	const portCheck = `"</dev/tcp/127.0.0.1/80"` + "\nweight 2"
	noShell, noUser := machine(), withShell("bash")
	noShell.Lstat = func(string) (script.FileStat, error) { return script.FileStat{}, fs.ErrNotExist }
	noUser.LookupUser = func(string) (uint32, error) { return 0, fs.ErrNotExist }
	for name, tt := range map[string]struct {
		file    string
		machine config.Options
		warning string
	}{
		"a delay with a unit":       {instanceWith("vrrp_delay_after_boot 30s", "vrrp hybrid"), machine(), "the line has no effect"},
		"a long delay":              {instanceWith("vrrp_delay_after_boot 5000", "vrrp only"), machine(), "the line has no effect"},
		"no delay":                  {instanceWith("vrrp_delay_after_boot", "vrrp hybrid"), machine(), "the line has no effect"},
		"a port check without sh":   {checkedBy(portCheck), noShell, "the check fails until then"},
		"a port check with no user": {"global_defs {\nenable_script_security\n}\n" + checkedBy(portCheck), noUser, "the check fails until then"},
	} {
		if cfg, diags := config.LoadBytes("x", []byte(tt.file), tt.machine); cfg == nil || !strings.Contains(list(diags), tt.warning) {
			t.Errorf("%s: LoadBytes reports %q; want no error, and a warning with %q", name, list(diags), tt.warning)
		}
	}
}

// A reload must learn that the instance will be in fault, so that the last eligible node can refuse the file.
func TestPortCheckThatAnInstanceNeedsIsAbsentWithoutAUser(t *testing.T) {
	noUser := withShell("bash")
	noUser.MayCome = true
	noUser.LookupUser = func(string) (uint32, error) { return 0, fs.ErrNotExist }
	file := "global_defs {\nenable_script_security\n}\n" + checkedBy(`"</dev/tcp/127.0.0.1/80"`)
	cfg, diags := config.LoadBytes("x", []byte(file), noUser)
	if cfg == nil {
		t.Fatalf("LoadBytes reports %q, want no error", list(diags))
	}
	if len(cfg.Absent) != 1 || len(cfg.Absent[0].Instances) != 1 {
		t.Errorf("LoadBytes finds %v absent, want the check with its instance", cfg.Absent)
	}
}
