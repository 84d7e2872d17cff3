package reporting_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// masterDown is keepalived's time for the priority 100.
	masterDown = 3609 * time.Millisecond
	// atOnce is a time within which a master hook starts that waits for nothing.
	atOnce = 900 * time.Millisecond
	// hookWait is the default, with some time for the move.
	hookWait = 1300 * time.Millisecond
)

var diskHooks = []string{`notify_master "/bin/true mount"`, `notify_backup "/bin/true umount"`, `notify_fault "/bin/true umount"`}

// A diskSite has hooks that mount and unmount one disk. a owns at first.
type diskSite struct {
	*daemontest.World
	t    *testing.T
	a, b *daemontest.Machine

	mu sync.Mutex
	// point is where the hooks mount, or "" if they have no disk.
	point string
	// The mount leaves the table after releases. As in Linux, the unmount then writes the cache back, for flushes.
	releases, flushes time.Duration
	flushing          *daemontest.Machine
	busy              bool // an unmount fails
	promoted          map[*daemontest.Machine]time.Time
	twice             bool
}

type diskHook struct {
	*diskSite
	on *daemontest.Machine
}

func (h diskHook) Run(ctx context.Context, c script.Command) script.Result {
	h.mu.Lock()
	point, releases, flushes, busy := h.point, h.releases, h.flushes, h.busy
	mounts, begun := slices.Contains(c.Argv, "mount"), h.flushing == h.on
	if mounts {
		h.promoted[h.on] = time.Now()
		h.twice = h.twice || slices.ContainsFunc(h.Machines, func(m *daemontest.Machine) bool { return m != h.on && (m.Disks.Has(point) || m == h.flushing) })
	}
	h.mu.Unlock()
	switch {
	case mounts:
		h.on.Disks.Set(point, point != "")
	case busy:
		return script.Result{Exited: true, Status: 32}
	case point == "" || begun || h.on.Disks.Has(point):
		if wait.Sleep(ctx, releases) != nil {
			return script.Result{Text: "was killed"}
		}
		h.change(func() { h.flushing = h.on })
		h.on.Disks.Set(point, false)
		if wait.Sleep(ctx, flushes) != nil {
			return script.Result{Text: "was killed"}
		}
		h.change(func() { h.flushing = nil })
	}
	return script.Result{Exited: true}
}

func (s *diskSite) change(apply func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	apply()
}

// A diskCase is an event after which b owns.
type diskCase struct {
	// noDisk lets the hooks mount nothing.
	noDisk, witness bool
	raft            string
	hooks           []string
	// atBoot runs before the daemons start, and before runs before the event.
	atBoot, before, event func(*diskSite)
	// b's master hook starts between least and most after the event.
	least, most time.Duration
	// twice means that nothing can keep the disk from being mounted twice.
	twice bool
}

func (c diskCase) run(t *testing.T, w *daemontest.World) {
	s := &diskSite{World: w, t: t, point: "/srv", promoted: make(map[*daemontest.Machine]time.Time)}
	if c.noDisk {
		s.point = ""
	}
	if c.hooks == nil {
		c.hooks = diskHooks
	}
	file := "raft {\n" + c.raft + "\n}\n" + daemontest.File(100, c.hooks...)
	s.a, s.b = w.Add(file), w.Add(file)
	if c.witness {
		w.Add("")
	}
	if c.atBoot != nil {
		c.atBoot(s)
	}
	s.a.Init()
	for i, m := range w.Machines {
		if m.RunHook = (diskHook{s, m}); i > 0 {
			if err := m.Join(s.a, daemontest.JoinOptions{Witness: i == 2}); err != nil {
				t.Fatal(err)
			}
		}
		m.Start()
		w.AwaitVoters(w.Machines[:i+1]...)
	}
	time.Sleep(15 * time.Second)
	s.change(func() { s.releases = 2 * time.Second })
	if c.before != nil {
		c.before(s)
	}
	w.AwaitOwner(daemontest.VIP, s.a)
	began := time.Now()
	c.event(s)
	time.Sleep(c.most + time.Second)
	s.change(func() {
		if took := s.promoted[s.b].Sub(began); took < c.least || took > c.most {
			t.Errorf("the master hook began %v after the event, want %v to %v", took, c.least, c.most)
		}
		if s.twice != c.twice {
			t.Errorf("the disk was mounted twice: %t, want %t", s.twice, c.twice)
		}
	})
}

func (s *diskSite) transferTo(m *daemontest.Machine) {
	daemontest.Must[api.TransferResult](m, api.PathTransfer, api.TransferRequest{Node: m.Name})
}

func (s *diskSite) moveAndReturn() {
	for _, m := range []*daemontest.Machine{s.b, s.a} {
		s.transferTo(m)
		time.Sleep(10 * time.Second)
	}
}

func transfer(s *diskSite)  { s.transferTo(s.b) }
func pullCable(s *diskSite) { s.a.Isolate() }
func stop(s *diskSite)      { s.a.Stop() }

func losePower(s *diskSite) {
	s.a.PowerOff()
	s.a.Disks.Set("/srv", false)
}

func runDiskCases(t *testing.T, cases map[string]diskCase) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) { daemontest.Run(t, c.run) })
	}
}

func TestMasterHookWaitsForASharedDisk(t *testing.T) {
	const release, slow, stopping = 2 * time.Second, 40 * time.Second, 600 * time.Millisecond
	withStop := append(slices.Clone(diskHooks), `notify_stop "/bin/true umount"`)
	takes := func(releases, flushes time.Duration) func(*diskSite) {
		return func(s *diskSite) { s.change(func() { s.releases, s.flushes = releases, flushes }) }
	}
	runDiskCases(t, map[string]diskCase{
		"a transfer":                   {event: transfer, least: release, most: release + atOnce},
		"a slow unmount":               {before: takes(0, slow), event: transfer, least: slow, most: slow + atOnce},
		"a slow unmount in a stop":     {hooks: withStop, before: takes(0, slow), event: stop, least: slow, most: stopping + slow + atOnce},
		"a stop during a slow unmount": {hooks: withStop, before: takes(0, slow), event: func(s *diskSite) { transfer(s); stop(s) }, least: slow, most: slow + atOnce},
		"an unmount that a shutdown has begun": {
			hooks: withStop, before: takes(0, slow), least: slow, most: stopping + slow + atOnce,
			event: func(s *diskSite) { s.change(func() { s.flushing = s.a }); s.a.Disks.Set("/srv", false); stop(s) },
		},
		"a slow unmount after a crash": {
			before: takes(0, slow), least: slow, most: slow + 5*time.Second,
			event: func(s *diskSite) { s.a.Kill(); time.Sleep(time.Second); s.a.Start() },
		},
		"a hook that hangs":         {before: takes(time.Hour, 0), event: transfer, least: time.Minute, most: time.Minute + atOnce, twice: true},
		"a pulled cable":            {event: pullCable, least: masterDown, most: masterDown + atOnce},
		"a cable, with a witness":   {witness: true, event: pullCable, least: masterDown, most: masterDown + atOnce},
		"a power loss":              {event: losePower, least: masterDown, most: masterDown + atOnce},
		"a stop":                    {hooks: withStop, event: stop, least: release, most: stopping + release + atOnce},
		"a stop, with a witness":    {witness: true, hooks: withStop, event: stop, least: release, most: stopping + release + atOnce},
		"a quick stop":              {witness: true, hooks: withStop, before: takes(0, 0), event: stop, most: stopping + atOnce},
		"hook_wait 0":               {raft: "hook_wait 0", event: transfer, most: atOnce, twice: true},
		"only notify_stop":          {hooks: []string{diskHooks[0], `notify_stop "/bin/true umount"`}, event: stop, least: release, most: stopping + release + atOnce},
		"a restart, no notify_stop": {before: takes(8*time.Second, 0), event: func(s *diskSite) { s.a.Stop(); s.a.Start() }, least: 8 * time.Second, most: 13 * time.Second},
		"a crash of the daemon": {
			before: takes(8*time.Second, 0), least: 9 * time.Second, most: 13 * time.Second,
			event: func(s *diskSite) { s.a.Kill(); time.Sleep(time.Second); s.a.Start() },
		},
		"a cable that returns": {
			before: takes(8*time.Second, 0), least: 8 * time.Second, most: 11 * time.Second,
			event: func(s *diskSite) { heal := s.a.Isolate(); time.Sleep(2 * time.Second); heal() },
		},
		"a cable during the release": {
			before: takes(4*time.Second, 0), least: 4 * time.Second, most: release + masterDown + atOnce,
			event: func(s *diskSite) { transfer(s); time.Sleep(release); pullCable(s) },
		},
		"a cable before any report": {
			event: pullCable, least: masterDown, most: masterDown + atOnce,
			before: func(s *diskSite) {
				transfer(s)
				time.Sleep(10 * time.Second)
				s.transferTo(s.a)
				for !s.a.Disks.Has("/srv") {
					time.Sleep(time.Millisecond)
				}
			},
		},
		"a disk that an earlier hook could not unmount": {
			event: transfer, least: release, most: release + atOnce,
			before: func(s *diskSite) {
				s.change(func() { s.busy = true })
				transfer(s)
				time.Sleep(5 * time.Second)
				s.b.Disks.Set("/srv", false)
				s.transferTo(s.a)
				time.Sleep(5 * time.Second)
				s.change(func() { s.busy, s.twice = false, false })
			},
		},
		"a disk that no hook of this daemon has mounted": {
			noDisk: true, event: transfer, least: release, most: release + atOnce,
			before: func(s *diskSite) {
				s.a.Disks.Set("/srv", true)
				s.change(func() { s.point = "/srv" })
			},
		},
	})
}

func TestMasterHookWaitsForNoOtherDisk(t *testing.T) {
	backup := func(s *diskSite) { s.a.Disks.Set("/backup", true) }
	later := func(s *diskSite) { backup(s); time.Sleep(5 * time.Second) }
	runDiskCases(t, map[string]diskCase{
		"no disk, a power loss":         {noDisk: true, event: losePower, most: atOnce},
		"no disk, a transfer":           {noDisk: true, event: transfer, most: hookWait},
		"a backup disk, a power loss":   {noDisk: true, atBoot: backup, event: losePower, most: atOnce},
		"a backup disk, a transfer":     {noDisk: true, atBoot: backup, event: transfer, most: hookWait},
		"one mounted in an earlier run": {noDisk: true, before: func(s *diskSite) { later(s); s.moveAndReturn() }, event: losePower, most: atOnce},
		"one on each machine":           {noDisk: true, before: func(s *diskSite) { s.b.Disks.Set("/backup", true); later(s) }, event: losePower, most: atOnce},
		"no hook that could unmount it": {noDisk: true, hooks: diskHooks[:1], before: later, event: losePower, most: atOnce},
		"one beside the shared disk":    {atBoot: backup, event: transfer, least: 2 * time.Second, most: 2*time.Second + atOnce},
	})
}

func TestStatusAndTransferNameTheAwaitedDisk(t *testing.T) {
	daemontest.Run(t, diskCase{least: 10 * time.Second, most: 11 * time.Second, event: func(s *diskSite) {
		s.change(func() { s.releases, s.flushes = 0, 10*time.Second })
		moved := daemontest.Must[api.TransferResult](s.a, api.PathTransfer, api.TransferRequest{Node: s.b.Name})
		if !strings.Contains(strings.Join(moved.Warnings, "\n"), "until "+s.a.Name+" has released the disk at /srv") {
			s.t.Errorf("transfer warns %q, want the mount point", moved.Warnings)
		}
		time.Sleep(5 * time.Second)
		for _, m := range s.Machines {
			if st := m.Status(); st.Health.State != api.Degraded || !strings.Contains(strings.Join(st.Warnings, "\n"), "the disk at /srv") {
				s.t.Errorf("status on %v says %v and %q, want degraded because of /srv", m, st.Health, st.Warnings)
			}
		}
	}}.run)
}

// The group WEB has only a master hook. The disk belongs to the hooks of the group NFS, which mount it later.
func TestMasterHookWaitsForNoDiskOfAnotherGroup(t *testing.T) {
	const mail = `notify_fault "/bin/true mail"`
	for name, c := range map[string]struct {
		ofB   []string
		event func(*diskSite)
	}{
		"a transfer":                {event: transferWeb},
		"a power loss":              {event: losePower},
		"b has a hook that a lacks": {ofB: []string{mail}, event: transferWeb},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				s := &diskSite{World: w, t: t, promoted: make(map[*daemontest.Machine]time.Time)}
				nfs := strings.NewReplacer("WEB", "NFS", "51", "52", ".100", ".101").Replace(daemontest.File(100, mail))
				file := func(more ...string) string {
					return "raft {\n ownership separate\n}\n" + nfs + daemontest.File(100, append(more, diskHooks[0])...)
				}
				s.a, s.b = w.Add(file()), w.Add(file(c.ofB...))
				s.a.RunHook, s.b.RunHook = diskHook{s, s.a}, diskHook{s, s.b}
				s.a.Init()
				s.a.Start()
				w.AwaitVoters(s.a)
				if err := s.b.Join(s.a, daemontest.JoinOptions{}); err != nil {
					t.Fatal(err)
				}
				s.b.Start()
				w.AwaitVoters(s.a, s.b)
				for _, m := range []*daemontest.Machine{s.b, s.a} {
					time.Sleep(15 * time.Second)
					s.a.Disks.Set("/srv", false)
					s.b.Disks.Set("/srv", false)
					for _, group := range []string{"WEB", "NFS"} {
						daemontest.Must[api.TransferResult](m, api.PathTransfer, api.TransferRequest{Group: group, Node: m.Name})
					}
					time.Sleep(2 * time.Second)
					m.Disks.Set("/srv", true)
				}
				time.Sleep(5 * time.Second)
				began := time.Now()
				c.event(s)
				time.Sleep(2 * time.Minute)
				s.change(func() {
					if took := s.promoted[s.b].Sub(began); took < 0 || took > atOnce {
						t.Errorf("the master hook began %v after the event, want at most %v", took, atOnce)
					}
				})
			})
		})
	}
}

func transferWeb(s *diskSite) {
	daemontest.Must[api.TransferResult](s.b, api.PathTransfer, api.TransferRequest{Group: "WEB", Node: s.b.Name})
}
