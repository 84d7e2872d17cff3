package cli_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// plantedFile has a marker wherever a file can hold a secret, also by mistake. No program exists, so each also causes an error.
var plantedFile = `global_defs {
	dynamic_interfaces
	startup_script "/missing/start HUSHstartup"
	shutdown_script "/missing/stop HUSHshutdown"
}
raft {
	metrics_listen 127.0.0.1:9650
	register {
		command db "/missing/register HUSHregister"
	}
}
vrrp_script argument {
	script "/missing/mysqladmin -pHUSHscript ping"
	weight 1
}
vrrp_script variable {
	script "PGPASSWORD=HUSHvariable psql"
	weight 1
}
vrrp_track_process process {
	process tunnel --token HUSHprocess
}
vrrp_instance announced {
	interface simlan0
	virtual_router_id 9
	announce exec "/missing/announce HUSHannounce"
	virtual_ipaddress {
		192.0.2.109/24 announce exec "/missing/one HUSHfirst" announce exec "/missing/two HUSHsecond"
	}
}
vrrp_sync_group group {
	group { announced }
	notify "/missing/hook HUSHgroup"
}
` + dt.File(100, "track_script {\nargument\nvariable\n}", "authentication {\nauth_type PASS\nauth_pass HUSHpass\n}",
	`notify_master "/missing/curl https://chat.example/HUSHmaster"`, `notify_deleted "/missing/hook HUSHdeleted"`,
	`notify_stop "'/missing/a hook' 'HUSHquoted \"HUSHnested\"'"`, `notify /missing/hook --password=HUSHuser HUSHgroupname`,
	"notify_backup /missing/demote HUSHadmin HUSHpassword", "notify_fault /missing/demote root HUSHsecondword")

// bundle returns the uncompressed debug bundle of a machine, whose file is said to have that text.
func (o operator) bundle(m *dt.Machine, text string) string {
	file := testutil.WriteFile(o.t, filepath.Join(o.t.TempDir(), "raftvip.conf"), text, 0o600)
	archive, err := gzip.NewReader(strings.NewReader(o.run(m, "debug bundle - --config "+file)))
	o.must(err)
	content, err := io.ReadAll(archive)
	o.must(err)
	return string(content)
}

func TestBundleOmitsWhatSudoLogsOfAHook(t *testing.T) {
	const journal = `lb1 sudo[812]:     root : PWD=/ ; USER=redis ; COMMAND=/usr/bin/redis-cli -a HUSH replicaof no one
lb1 sudo[813]:     root : PWD=/ ; USER=postgres ; ENV=PGPASSWORD=HUSH ; COMMAND=/usr/bin/psql
lb1 sudo[813]:     root : (command continued) --password HUSH COMMAND=x y
lb1 sudo-rs[815]: root : PWD=/ ; USER=redis ; COMMAND=/usr/bin/redis-cli --eval long [...]
lb1 sudo-rs[815]: [...]  -a HUSH
                  HUSH after a line break
lb1 sudo[816]: [...] HUSH
lb1 sudo[814]:     root : PWD=/ ; USER=root ; COMMAND=/usr/bin/true
lb1 raftvip[7]: another line`
	programs := t.TempDir()
	testutil.WriteFile(t, filepath.Join(programs, "journalctl"), "#!/bin/sh\necho '"+journal+"'\n", 0o700)
	t.Setenv("PATH", programs)
	operate(t, func(o operator) {
		bundle := o.bundle(o.Start(dt.File(100))[0], dt.File(100))
		o.must(containsAll(bundle, "COMMAND=/usr/bin/redis-cli [omitted]\n", "USER=postgres ; ENV=[omitted]\n", "COMMAND=/usr/bin/true\nlb1 raftvip[7]: another line"))
		o.lacks(bundle, "HUSH")
	})
}

func TestNoViewHasASecret(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // the bundle must not collect this machine's journal
	operate(t, func(o operator) {
		m := o.Start(plantedFile)[0]
		log := restartWithLog(m)
		time.Sleep(15 * time.Second)
		_, err := m.Reload(strings.ReplaceAll(plantedFile, "HUSH", "HUSHnew"))
		o.must(err)
		token := runJSON[api.Token](o, m, "token create").Text
		for _, refused := range []string{"set --check http://u:HUSHcheck@127.0.0.1/", "tiebreak set ssh://u:HUSHssh@192.0.2.9/dir"} {
			if try(m, refused).code == 0 {
				t.Errorf("%s is accepted", refused)
			}
		}
		time.Sleep(5 * time.Second)

		loadable := regexp.MustCompile(`/missing/\w+|PGPASSWORD=`).ReplaceAllString(plantedFile, "/bin/true ")
		views := map[string]string{"bundle": o.bundle(m, loadable), "bundle with errors": o.bundle(m, plantedFile), "log": log.String()}
		o.must(containsAll(views["bundle"], ` script "/bin/true`, `announce exec "/bin/true`))
		for _, command := range []string{"status", "history", "vip list", "doctor"} {
			views[command] = try(m, command+" --json").stdout
		}
		for _, path := range []string{"/", "/metrics"} {
			var status int
			status, views[path] = m.GetPage(path)
			if status != http.StatusOK {
				t.Errorf("%s has the status %d", path, status)
			}
		}
		secrets := regexp.MustCompile(`HUSH\w*|` + regexp.QuoteMeta(token) + "|" + regexp.QuoteMeta(m.Node().Secret().Text()))
		for name, text := range views {
			if found := secrets.FindAllString(text, -1); text == "" || found != nil {
				t.Errorf("%s has %d bytes, and the secrets %q", name, len(text), found)
			}
		}
	})
}

func TestBundleOmitsTheQueryOfACheck(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	operate(t, func(o operator) {
		m := o.Start(oneAddress)[0]
		o.run(m, "set --force --check http://127.0.0.1/ready?user=HUSHuser&key=HUSHkey")
		time.Sleep(5 * time.Second)
		bundle := o.bundle(m, "")
		if found := regexp.MustCompile(`.{0,40}HUSH\w*`).FindAllString(bundle, -1); found != nil {
			t.Fatalf("the bundle has %q", found)
		}
		o.must(containsAll(bundle, `"http://127.0.0.1/ready?[omitted]"`))
	})
}

// views returns what the commands and the port without a login show.
func (o operator) views(m *dt.Machine) (commands, page map[string]string) {
	commands, page = make(map[string]string), make(map[string]string)
	for _, command := range []string{"status --verbose", "status --json", "history", "history --json", "doctor --all"} {
		commands[command] = try(m, command).stdout
	}
	for _, path := range []string{"/v1/status", "/v1/history", "/metrics", "/owner/default"} {
		_, page[path] = m.GetPage(path)
	}
	return commands, page
}

func (o operator) lackAll(views map[string]string, secret string) {
	o.t.Helper()
	for name, text := range views {
		if found := regexp.MustCompile(`.{0,60}` + secret).FindString(text); text == "" || found != "" {
			o.t.Errorf("%s has %d bytes, and shows %q", name, len(text), found)
		}
	}
}

const pageBlock = "raft {\nmetrics_listen 127.0.0.1:9650\n}\n"

func TestQueryOfACheckShowsOnlyInTheSettings(t *testing.T) {
	operate(t, func(o operator) {
		m := o.Start(pageBlock + oneAddress)[0]
		log := restartWithLog(m)
		o.AwaitOwner(dt.VIP, m)
		stored := state.Move{Group: state.DefaultGroup, From: m.Name, Reason: "check http://127.0.0.1/old?key=HUSHstored fails on n1"}
		o.must(m.Node().Apply(o.t.Context(), state.Command{Move: &stored}))
		o.run(m, "set --force --check http://127.0.0.1/ready?key=HUSHcheck --require http://localhost/primary?key=HUSHrequire")
		time.Sleep(15 * time.Second)

		commands, page := o.views(m)
		commands["log"] = log.String()
		o.lackAll(commands, "HUSH")
		o.lackAll(page, "HUSH")
		o.must(containsAll(commands["history"], "http://127.0.0.1/old?[omitted] fails on n1"))
		o.must(containsAll(commands["status --json"], "http://127.0.0.1/ready?[omitted]", "http://localhost/primary?[omitted]"))
		o.run(m, "set", "?key=HUSHcheck")
	})
}

func TestOutputOfCommandsIsNotOnThePage(t *testing.T) {
	fails := testutil.WriteFile(t, filepath.Join(t.TempDir(), "fails"), "#!/bin/sh\necho \"login: HUSH$1; refused\"\nexit 1\n", 0o700)
	operate(t, func(o operator) {
		hooked := pageBlock + dt.File(100, `notify_master "`+fails+` master"`, `notify_backup "`+fails+` backup"`)
		all := o.Start(hooked, hooked)
		o.AwaitOwner(dt.VIP, all[0])
		_, err := all[0].Reload(pageBlock + "vrrp_script db {\nscript \"" + fails + " check\"\n}\n" + dt.File(100, "track_script {\ndb\n}"))
		o.must(err)
		o.AwaitOwner(dt.VIP, all[1])
		time.Sleep(5 * time.Second)
		for _, m := range all {
			commands, page := o.views(m)
			o.lackAll(page, "HUSH")
			o.must(containsAll(page["/v1/status"], "failed (exited with status 1) on the owner n2", "script db failed (exited with status 1)"))
			o.must(containsAll(commands["status --json"], "HUSHmaster", "HUSHcheck"))
			o.must(containsAll(commands["history"], "HUSHcheck"))
		}
	})
}
