package config_test

import (
	"bytes"
	"encoding/json"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// resolved are keywords whose values are used up in this package: they decide what other
// keywords mean, or which file is refused.
var resolved = map[string]string{
	"state":                      "cancels nopreempt and preempt_delay, and says so where it does not",
	"advert_int":                 "VRRP's; a warning without it",
	"vrrp_min_garp":              "sets garp_master_repeat and garp_master_delay",
	"vrrp_version":               "the default of version",
	"dynamic_interfaces":         "permits missing interfaces",
	"default_interface":          "the interface of instances that name none",
	"sync_group_tracking_weight": "takes a warning away",
	"no_virtual_ipaddress":       "takes a warning away",
	"preempt":                    "the opposite of nopreempt",
	"on_quorum_loss":             "has one value; another is an error",
	"track_src_ip":               "always so: without its source address a router is in fault",
	"vmac_garp_intvl":            "another name of garp_extra_if",
	"vrrp_vmac_garp_intvl":       "another name of vrrp_garp_extra_if",
	"use_vmac_addr":              "use_vmac of address lines with another interface",
	"accept":                     "the opposite of no_accept",
	"native_ipv6":                "has one meaning, which is always so",
	"strict_mode":                "changes other settings, and says what it does not do",
	"promote_secondaries":        "has one meaning, which is always so",
	"vrrp_strict":                "the default of strict_mode",
	"smtp_alert_vrrp":            "the default of smtp_alert",
	"vrrp_mcast_group4":          "the default of mcast_dst_ip",
	"vrrp_mcast_group6":          "the default of mcast_dst_ip",
	"v3_checksum_as_v2":          "the default of the instance's",
	"vrrp_check_unicast_src":     "the default of check_unicast_src",
}

// lists are keywords of blocks, and the fields with what is in them.
var lists = map[string]string{
	"virtual_ipaddress": "Addresses", "virtual_ipaddress_excluded": "Addresses", "track_script": "TrackScripts", "track_process": "TrackProcesses", "vrrp_track_process": "Processes", "track_file": "TrackFiles", "vrrp_track_file": "TrackedFiles", "interface_up_down_delays": "InterfaceDelays", "delay": "ForkDelay",
	"track_interface": "TrackInterfaces", "track_service": "TrackServices", "heartbeat_timeout": "HeartbeatTimeout",
	"knock": "Raft.Knock", "knock_ports": "KnockPorts", "verify_interval": "Cloud.VerifyEvery",
	"virtual_routes": "Routes", "virtual_rules": "Rules", "track_group": "TrackGroups",
	"static_ipaddress": "Static", "static_routes": "Static", "static_rules": "Static",
	"notification_email": "To", "notify_fifo": "FIFOs", "notify_fifo_script": "Script", "vrrp_notify_fifo": "FIFOs", "vrrp_notify_fifo_script": "Script",
	"startup_script": "Startup", "startup_script_timeout": "Timeout", "shutdown_script": "Shutdown", "shutdown_script_timeout": "Timeout",
	"announce": "Announcers", "cloud": "Clouds", "bgp": "BGPs", "probe": "Probes", "neighbor": "Neighbors", "bfd": "BFD", "tls": "TLS",
	"register": "Local.CredentialsFile", "command": "Local.Commands", "direct_routing": "DirectServices",
	"group": "SyncGroup", "unicast_peer": "Peers", "authentication": "Password", "auth_hmac": "HMAC", "mcast_src_ip": "Source", "vrrp_startup_delay": "SilentUntil",
	"vrrp_delay_after_boot": "SilentUntil",
	"weight":                "TrackRef.Weight", // the default for each line that tracks the block
	"script_user":           "Global.ScriptPolicy", "enable_script_security": "Global.ScriptPolicy",
	"global_defs": "Global", "vrrp_script": "Scripts", "vrrp_instance": "Instances", "vrrp_sync_group": "SyncGroup", "raft": "Raft",
}

// Nothing is accepted and ignored: what a keyword says is read by something outside this
// package, or the keyword is known to act here.
func TestNothingIsAcceptedAndIgnored(t *testing.T) {
	testutil.Long(t)
	read := selectedOutside(t)
	fields := config.Fields(t)
	for _, all := range []map[string][]string{config.Supported(), config.SupportedVRRP()} {
		for block, keywords := range all {
			for _, k := range keywords {
				field := lists[k]
				if field == "" {
					field = fields[block][k]
				}
				if field == "" && block == "global_defs" { // the default of an instance's
					field = fields["vrrp_instance"][strings.TrimPrefix(k, "vrrp_")]
				}
				switch {
				case resolved[k] != "":
				case field == "":
					t.Errorf("%s of %s: no field is known that has its value: add it to what config show prints", k, block)
				case !read[field]:
					t.Errorf("%s of %s: nothing outside this package reads %s, so that the keyword is accepted and ignored", k, block, field)
				}
			}
		}
	}
}

// A listed is a package as "go list" describes it.
type listed struct {
	ImportPath, Dir, Export string
	GoFiles, Deps           []string
}

// selectedOutside returns the fields of the configuration that the programs select outside this
// package, each as "Type.Field" and as "Field". It goes by types, so a field of the same name in
// another struct does not count.
func selectedOutside(t *testing.T) map[string]bool {
	t.Helper()
	const (
		module   = "github.com/raftvip/raftvip/"
		own      = module + "internal/config"
		settings = module + "internal/announce/message" // the part that drivers get
		local    = module + "internal/register"
	)
	out, err := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles,Deps", module+"cmd/...").Output()
	testutil.Must(t, err)
	all := make(map[string]listed)
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listed
		testutil.Must(t, d.Decode(&p))
		all[p.ImportPath] = p
	}
	fset := token.NewFileSet()
	checker := types.Config{Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(all[path].Export) })}
	selected := make(map[string]bool)
	for _, p := range all {
		if !strings.HasPrefix(p.ImportPath, module) || p.ImportPath == own || p.ImportPath != local && !slices.Contains(p.Deps, settings) && !slices.Contains(p.Deps, local) {
			continue
		}
		var files []*ast.File
		for _, name := range p.GoFiles {
			file, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			testutil.Must(t, err)
			files = append(files, file)
		}
		info := types.Info{Selections: make(map[*ast.SelectorExpr]*types.Selection)}
		_, err := checker.Check(p.ImportPath, fset, files, &info)
		testutil.Must(t, err)
		for _, s := range info.Selections {
			if pkg := s.Obj().Pkg(); pkg != nil && (pkg.Path() == own || pkg.Path() == settings || pkg.Path() == local && declarer(s) == "Local") {
				selected[s.Obj().Name()], selected[declarer(s)+"."+s.Obj().Name()] = true, true
			}
		}
	}
	return selected
}

// declarer names the type that declares a selected field or method.
func declarer(s *types.Selection) string {
	base := func(t types.Type) types.Type {
		if p, ok := t.(*types.Pointer); ok {
			return p.Elem()
		}
		return t
	}
	t := base(s.Recv())
	for _, i := range s.Index()[:len(s.Index())-1] {
		t = base(t.Underlying().(*types.Struct).Field(i).Type())
	}
	if named, ok := t.(*types.Named); ok {
		return named.Obj().Name()
	}
	return ""
}
