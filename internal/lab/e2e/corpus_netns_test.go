package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Files of the corpus name programs that this machine lacks. In their place all checks succeed.
var programs = regexp.MustCompile(`(?m)^(\s*(?:script|notify|notify_(?:master|backup|fault|fifo_script))\s+).*$`)

// complaints are what keepalived may say of the corpus. Nothing of it keeps a file from being used.
var complaints = regexp.MustCompile(`No VIP specified|script_security not enabled|Cannot specify scope for IPv6|since own interface|` +
	`nopreempt will not work with initial state MASTER|Truncating auth_pass`)

// alone runs keepalived with a network of its own, and a /tmp to which it writes its data. It is root
// and opens what a file names, so that it may change nothing else.
const alone = `
set -e
mount -o remount,bind,ro /
mount -t tmpfs none /tmp; mount -t tmpfs none /run
for link in $(grep -ow 'eth[01]\|br-ex\|bond0\|ens192\|[hq][arg]-[0-9a-f-]*' "$0" | sort -u); do
	ip link add $link type veth peer name peer
	ip link set peer name "$link." up
	ip link set $link up
done
keepalived --config-test --log-console --use-file "$0" 2>&1 | sed 's/^/complaint: /'
exec keepalived --dont-fork --log-console --vrrp --use-file "$0"
`

// TestCorpusOnKeepalived: keepalived takes the files of the corpus, and gives their instances the
// priorities that raftvip does.
func TestCorpusOnKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	t.Parallel()
	host := netlab.ForTest(t, netlab.Options{Nodes: 1}).Nodes()[0]
	files, err := filepath.Glob("../../config/testdata/corpus/*/*.conf")
	if err != nil || len(files) == 0 {
		t.Fatal("test data is missing", err)
	}
	running := map[string]*netlab.Proc{}
	for _, file := range files {
		text := programs.ReplaceAllString(string(get[[]byte](t)(os.ReadFile(file))), "$1/bin/true")
		copied := filepath.Join(t.TempDir(), filepath.Base(file))
		must(t, os.WriteFile(copied, []byte(strings.ReplaceAll(text, "script_user keepalived_script", "script_user root")), 0o600))
		running[file] = get[*netlab.Proc](t)(host.Start(netlab.Cmd{
			Args: []string{"unshare", "--net", "--mount", "sh", "-c", alone, filepath.Base(file)}, Dir: filepath.Dir(copied),
		}))
	}
	for file, k := range running {
		want := priorities(t, file)
		netlab.MustWait(t, 30*time.Second, "keepalived's priorities of "+file, func() error {
			if !strings.Contains(k.Output(), "Startup complete") { // until then the signal is the end of it
				return fmt.Errorf("it has not started: %s", k.Tail(500))
			}
			must(t, k.Signal(syscall.SIGUSR1))
			data, err := os.ReadFile(fmt.Sprintf("/proc/%d/root/tmp/keepalived.data", k.Pid()))
			time.Sleep(50 * time.Millisecond)
			for instance, priority := range want {
				_, of, _ := strings.Cut(string(data), "VRRP Instance = "+instance+"\n")
				if _, got, _ := strings.Cut(of, "Effective priority = "); err == nil && !strings.HasPrefix(got, priority+"\n") {
					err = fmt.Errorf("%s: %.4q, want %s", instance, got, priority)
				}
			}
			return err
		})
		must(t, k.SignalTree(syscall.SIGKILL)) // the lab knows nothing of children in other networks
		for line := range strings.Lines(k.Output()) {
			if complaint, ok := strings.CutPrefix(line, "complaint: "); ok && !complaints.MatchString(complaint) {
				t.Errorf("keepalived says of %s: %s", file, complaint)
			}
		}
	}
}

// priorities are those that a file's instances have while all is well, by the list beside it.
func priorities(t *testing.T, file string) map[string]string {
	t.Helper()
	if strings.Contains(string(get[[]byte](t)(os.ReadFile(file))), "vrrp_track_process") {
		return nil // keepalived counts processes in the machine's own network only
	}
	list := string(get[[]byte](t)(os.ReadFile(filepath.Join(filepath.Dir(file), "want"))))
	node := regexp.QuoteMeta(strings.TrimSuffix(filepath.Base(file), ".conf"))
	out := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+)\n\tall is well:.* `+node+` (\d+),`).FindAllStringSubmatch(list, -1) {
		out[m[1]] = m[2]
	}
	if len(out) == 0 {
		t.Fatalf("no priorities of %s", file)
	}
	return out
}
