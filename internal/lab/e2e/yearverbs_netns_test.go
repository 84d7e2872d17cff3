package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// yearVerbs are the steps of a year by name. Each says what it did, or "" if it cannot be done
// now.
func yearVerbs() map[string]func(*year) string {
	return map[string]func(*year) string{
		"start":            startOne,
		"stop":             stopOne,
		"kill":             killOne,
		"replace":          replaceOne,
		"renumber":         renumberOne,
		"restore":          restoreOne,
		"clone":            cloneOne,
		"remove":           removeOne,
		"add":              func(y *year) string { return addOne(y) },
		"add a witness":    func(y *year) string { return addOne(y, "--witness") },
		"lose the quorum":  loseQuorum,
		"recover":          recoverRest,
		"backup":           backupOne,
		"upgrade":          upgradeAll,
		"break the file":   breakFile,
		"vip add":          addVIP,
		"vip del":          delVIP,
		"drain":            drainOne,
		"undrain":          undrainOne,
		"transfer":         transferTo,
		"other priorities": otherPriorities,
		"ownership":        changeOwnership,
		"token":            tokenMadeAndRevoked,
		"look":             lookAround,
	}
}

func startOne(y *year) string {
	n := y.any(y.stopped())
	if n == nil {
		return ""
	}
	y.start(n)
	return n.Name
}

func stopOne(y *year) string {
	n := y.spareable()
	if n == nil {
		return ""
	}
	get[time.Duration](y.t)(n.Stop())
	y.set(n, func(m *yearNode) { m.running = false })
	return n.Name
}

func killOne(y *year) string {
	n := y.spareable()
	if n == nil {
		return ""
	}
	y.kill(n)
	return n.Name
}

// replaceOne: the machine is gone with its disk, and a new one takes its name.
func replaceOne(y *year) string {
	n := y.spareable()
	if n == nil {
		return ""
	}
	y.kill(n)
	y.rejoin(n)
	return n.Name
}

// rejoin brings a node back whose data directory is of no use any more.
func (y *year) rejoin(n *Node) {
	y.t.Helper()
	args := []string{"--replace"}
	if y.m.members[n.Name].witness {
		args = append(args, "--witness")
	}
	y.join(n, args...)
}

// renumberOne gives a node another address while it is off.
func renumberOne(y *year) string {
	n := y.spareable()
	if n == nil {
		return ""
	}
	get[time.Duration](y.t)(n.Stop())
	now := y.freeAddress().String()
	exec1(y.t, n.Host, "sh", "-c", "ip -4 address flush dev eth0 scope global; ip address add "+now+"/24 dev eth0")
	y.start(n)
	return n.Name + " to " + now
}

// freeAddress returns an address that no host of the lab has.
func (y *year) freeAddress() netip.Addr {
	for {
		y.seq++
		a := y.c.Lab.VIP4(20 + y.seq%70)
		if !slices.ContainsFunc(y.c.Lab.Nodes(), func(h *netlab.Host) bool { return get[bool](y.t)(h.Has(a)) }) {
			return a
		}
	}
}

// restoreOne puts a node back to an older state of its disk. It may not vote like that, and
// comes back as a new one.
func restoreOne(y *year) string {
	n := y.spareable()
	if n == nil || len(y.m.vips) > 2 {
		return ""
	}
	y.kill(n)
	older := n.DataDir + ".older"
	copyData(y.t, n.DataDir, older)
	y.start(n)
	y.holds("a start")
	for range 2 {
		if addVIP(y) == "" {
			y.t.Fatal("no address to add")
		}
		y.holds("vip add")
	}
	time.Sleep(2500 * time.Millisecond) // two reports say how far the node has come
	y.kill(n)
	must(y.t, os.RemoveAll(n.DataDir))
	must(y.t, os.Rename(older, n.DataDir))
	must(y.t, n.Start())
	by := y.some()
	netlab.MustWait(y.t, yearHolds, n.Name+" to be found older than it was", func() error {
		if !n.Running() && strings.Contains(n.Daemon().Output(), "--replace") {
			return nil
		}
		return sees(by, identity.FindingRolledBack)()
	})
	if n.Running() {
		must(y.t, n.Kill())
	}
	y.rejoin(n)
	return n.Name
}

// cloneOne starts a copy of a node on another machine, which is refused.
func cloneOne(y *year) string {
	n := y.some()
	if len(y.spare) == 0 {
		return ""
	}
	clone := y.c.NewNode(y.spare[0], n.Name)
	must(y.t, os.MkdirAll(clone.Dir, 0o700))
	copyData(y.t, n.DataDir, clone.DataDir)
	must(y.t, clone.Start())
	ends(y.t, clone, "belongs to another machine", "move-here")
	must(y.t, os.RemoveAll(clone.Dir))
	return n.Name + " is refused on " + clone.Host.Name()
}

func removeOne(y *year) string {
	n, by := y.any(y.c.Nodes), y.some()
	if n == by || len(y.m.members) < 4 {
		return ""
	}
	said, ok := y.does(by, "node", "remove", n.Name)
	if ok {
		y.forget(n)
	}
	return n.Name + ": " + said
}

func addOne(y *year, args ...string) string {
	if !y.m.quorum(0) {
		return ""
	}
	n := y.newcomer()
	if n == nil {
		return ""
	}
	witness := len(args) > 0
	if !witness {
		y.writeFile(n)
	}
	y.join(n, args...)
	y.set(n, func(m *yearNode) { m.witness = witness })
	return n.Name
}

// lose kills nodes until there is no majority. Nothing can be changed then, and everybody
// says why.
func (y *year) lose() {
	y.t.Helper()
	for y.m.quorum(0) {
		y.kill(y.some())
	}
	if len(y.m.running(false)) == 0 {
		return
	}
	y.holds("the loss of the quorum")
	if said, ok := y.does(y.some(), "vip", "add", "10.99.0.104/24@eth0"); ok {
		y.t.Errorf("an address is added without a quorum: %s", said)
	}
}

func loseQuorum(y *year) string {
	y.lose()
	back := y.stopped()
	for _, n := range back {
		y.start(n)
	}
	return fmt.Sprintf("%d nodes came back", len(back))
}

// recoverRest: a majority is lost for good, and those that are left go on without it.
func recoverRest(y *year) string {
	y.lose()
	fit, left := y.m.fit(), y.m.running(false)
	if len(fit) == 0 {
		for _, n := range y.stopped() {
			y.start(n)
		}
		return "nobody is left who may own: the others came back"
	}
	by := y.c.Node(fit[0])
	isLost(y.t, by)
	run(y.t, by, "recover", "--i-know", strings.Join(left, ","))
	gone := y.stopped()
	for _, n := range gone {
		y.forget(n)
	}
	y.holds("a recovery")
	for len(y.m.members) < 3 {
		addOne(y)
		y.holds("a node that joins after a recovery")
	}
	return fmt.Sprintf("%s without %d others", strings.Join(left, ", "), len(gone))
}

func backupOne(y *year) string {
	n := y.some()
	y.seq++
	file := filepath.Join(n.Dir, fmt.Sprintf("backup.%d", y.seq))
	run(y.t, n, "backup", file)
	if info, err := os.Stat(file); err != nil || info.Size() == 0 {
		y.t.Errorf("backup of %s: %v", n.Name, err)
	}
	if said, ok := y.does(n, "backup", file); ok {
		y.t.Errorf("a backup is written over: %s", said)
	}
	return n.Name
}

// upgradeAll restarts one node after the other, as for a new version.
func upgradeAll(y *year) string {
	if !y.m.quorum(1) {
		return ""
	}
	for _, n := range y.restartable() {
		get[time.Duration](y.t)(n.Stop())
		y.start(n)
		y.holds("the restart of " + n.Name)
	}
	return "all"
}

// breakFile: a file with an error changes nothing, and is mended.
func breakFile(y *year) string {
	n := y.any(y.nodes(func(n yearNode) bool { return n.running && !n.witness }))
	if n == nil {
		return ""
	}
	must(y.t, os.WriteFile(n.Config, []byte("vrrp_instance web {\n    priority 3000\n}\n"), 0o600))
	fails(y.t, n, 1, nil, "reload")
	if r := get[Result](y.t)(n.Run(y.t.Context(), "check-config", n.Config)); r.Code != 1 || !strings.Contains(r.Stdout, "raftvip.conf:2: ") {
		y.t.Errorf("a broken file on %s: %v", n.Name, r)
	}
	y.holds("a broken file")
	y.writeFile(n)
	if said, ok := y.does(n, "reload"); !ok {
		y.t.Errorf("a mended file on %s: %s", n.Name, said)
	}
	return n.Name
}

func addVIP(y *year) string {
	for _, a := range yearVIPs {
		if !y.m.vips[a] {
			said, ok := y.does(y.some(), "vip", "add", a.String()+"/24@eth0")
			if ok {
				y.m.vips[a] = true
			}
			return said
		}
	}
	return ""
}

func delVIP(y *year) string {
	for _, a := range yearVIPs[2:] { // the others are in the files
		if y.m.vips[a] {
			said, ok := y.does(y.some(), "vip", "del", a.String())
			if ok {
				delete(y.m.vips, a)
			}
			return said
		}
	}
	return ""
}

func drainOne(y *year) string {
	n := y.any(y.c.Nodes)
	said, ok := y.does(y.some(), "drain", n.Name)
	if ok {
		y.set(n, func(m *yearNode) { m.drained = true })
	}
	return said
}

func undrainOne(y *year) string {
	n := y.any(y.nodes(func(n yearNode) bool { return n.drained }))
	if n == nil {
		return ""
	}
	said, ok := y.does(y.some(), "undrain", n.Name)
	if ok {
		y.set(n, func(m *yearNode) { m.drained = false })
	}
	return said
}

// transferTo moves a group to any node; it is there when the command returns.
func transferTo(y *year) string {
	n, by := y.any(y.c.Nodes), y.some()
	st := status(y.t, by)
	g := st.Groups[y.r.IntN(len(st.Groups))]
	said, ok := y.does(by, "transfer", "-g", g.Name, n.Name)
	if ok {
		for _, now := range status(y.t, by).Groups {
			if now.Name == g.Name && now.Owner != n.Name {
				y.t.Errorf("%s: then %q owns %s: %s", said, now.Owner, g.Name, now.Why)
			}
		}
	}
	return said
}

func otherPriorities(y *year) string {
	for _, n := range y.c.Nodes {
		y.priorities[n.Name] = 100 + y.r.IntN(50)
	}
	said, _ := y.reload()
	return said
}

// changeOwnership gives each instance an owner of its own, or all one again.
func changeOwnership(y *year) string {
	y.m.separate = !y.m.separate
	said, ok := y.reload()
	if !ok {
		y.m.separate = !y.m.separate
		for _, n := range y.c.Nodes {
			if !y.m.members[n.Name].witness {
				y.writeFile(n)
			}
		}
	}
	return said
}

func tokenMadeAndRevoked(y *year) string {
	by := y.some()
	var made api.Token
	if err := by.JSON(y.t.Context(), &made, "token", "create"); err != nil || made.ID == "" {
		y.t.Errorf("token create: %+v, %v", made, err)
	}
	run(y.t, by, "token", "revoke", made.ID)
	netlab.MustWait(y.t, yearHolds, "the token to be gone", func() error {
		var left []api.Token
		err := by.JSON(y.t.Context(), &left, "token", "list")
		for _, t := range left {
			if t.ID == made.ID {
				err = errors.New("it is listed")
			}
		}
		return err
	})
	return made.ID
}

// lookAround asks for all that there is to be seen; doctor finds no failure.
func lookAround(y *year) string {
	by := y.some()
	run(y.t, by, "history")
	run(y.t, by, "node", "list")
	r := get[Result](y.t)(by.Run(y.t.Context(), "doctor"))
	if all := len(y.stopped()) == 0 && len(y.m.fit()) > 0; r.Code != 0 && all {
		y.t.Errorf("doctor on %s: %v", by.Name, r)
	}
	return by.Name
}
