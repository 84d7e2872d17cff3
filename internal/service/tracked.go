package service

import (
	"errors"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

const (
	// NewFor is how long a node does not preempt after its service has started. A restart then moves
	// the addresses once and not twice, and so does a crash loop.
	NewFor = 10 * time.Second
	// restartWithin is how long a restart may take before even a slow move is the better choice.
	restartWithin = 2 * time.Second

	// systemd is asked askSoon after a marker has changed, which leaves the processor to the hand-over. It is asked
	// every askOften while the service is new or changing, and otherwise every askRarely: each question starts a process.
	askSoon, askOften, askRarely = 100 * time.Millisecond, 3 * time.Second, 10 * time.Minute
	// askWhileDown finds the reason of a start that fails, which changes no marker.
	askWhileDown = 10 * time.Second
)

// An answer is what systemd said last.
type answer struct {
	Unit
	given bool
	// marker is the marker that existed before the question. The answer says nothing about a later one.
	marker time.Time
	// ran is set if the service has had processes under that marker.
	ran bool
}

// died reports whether the server of a unit with RemainAfterExit=yes has ended.
func (a answer) died() bool { return a.ran && a.SubState == "exited" }

// refutes reports whether a marker has outlived its service.
func (a answer) refutes(marker time.Time) bool {
	return a.given && a.marker.Equal(marker) && (!a.active() || a.died())
}

// tracked is what is known about one service. Its methods have no effects.
//
// judge derives one of three states from the other fields, and writes it to shown. The first row that fits applies:
//
//	checking  Track has not returned yet, no marker has gone, and systemd has not answered, or calls a service without a marker up.
//	up        A marker exists, systemd's answer does not refute it, and the service does not hang.
//	down      Any other case.
//
// Any state can follow any other, except that checking cannot return once setUp is true. describe reports
// api.ServiceNew for a service that is checking, or has been up for less than NewFor.
//
// The marker has three states of its own. DESIGN.md gives the reasons.
//
//	absent or void  -> present  see finds a marker that is not the void one.
//	present         -> present  see finds another marker, which is a new start.
//	present         -> void     All processes that ran under the marker have ended (exit).
//	void            -> present  systemd was asked after the exit, and calls the service up (overruleExit).
//	present or void -> absent   see finds no marker.
//
// Invariants after judge:
//   - At most one of marker and void is set.
//   - stall, seenAt and listened describe the present marker. They are zero while marker is zero.
//   - shown.State is api.ServiceUp or api.ServiceDown. shown.Presumed implies shown.Checking, which implies api.ServiceUp.
//   - shown.Error, shown.Unbound and shown.Starting are zero unless the service is down.
//   - While the service stays down, a known shown.Cause is never cleared, and never replaced by api.ServiceStarting.
type tracked struct {
	// marker is when the marker was made, or zero if there is none.
	marker time.Time
	// void is a marker that still exists, but counts as removed because all processes have ended.
	void time.Time
	// reloaded is the time of the ReloadMarker.
	reloaded time.Time
	answer   answer
	askAt    time.Time
	// setUp is true once Track has returned, and err is its error.
	setUp bool
	err   error
	stall stall
	// seenAt is the last poll that saw the service under its marker, or zero. listened is set if one saw its sockets.
	seenAt   time.Time
	listened bool
	// lastRun is for how long the previous marker existed, or zero if there was none.
	lastRun time.Duration
	// upFor is for how long it had been up when it last went down, or zero if it was never seen up.
	upFor time.Duration
	// upUntil is when that run ended.
	upUntil time.Time
	// released is set once the stop that has removed the marker waits no longer.
	released bool
	// shown is the state that follows from the rest. Its State is never api.ServiceNew.
	shown api.Service
}

// see takes the present marker.
func (t *tracked) see(marker, now time.Time) {
	if marker.Equal(t.void) {
		marker = time.Time{}
	} else {
		t.void = time.Time{}
	}
	if marker.Equal(t.marker) {
		return
	}
	if !t.marker.IsZero() {
		t.lastRun = now.Sub(t.marker)
	}
	ranUntracked := !t.setUp && t.answer.settledUp() && t.answer.marker.IsZero()
	t.marker, t.stall, t.seenAt, t.listened = marker, stall{}, time.Time{}, false
	t.askBy(now.Add(askSoon))
	if !marker.IsZero() {
		t.err, t.released, t.shown.Since, t.shown.Adopted = nil, false, now, ranUntracked
	}
}

// seeReload takes the present ReloadMarker.
func (t *tracked) seeReload(marker, now time.Time) {
	if !marker.Equal(t.reloaded) {
		t.reloaded = marker
		t.askBy(now.Add(askSoon))
	}
}

func (t *tracked) reloadFailed() bool {
	isCurrent := t.runs() && t.answer.marker.Equal(t.marker)
	return isCurrent && t.answer.ReloadResult != "" && t.answer.ReloadResult != "success"
}

// poll takes what a look has found. The processes of a server that has closed its sockets serve no new client.
func (t *tracked) poll(found signs, now time.Time) {
	t.listened = t.listened || found.listens
	if found.listens || found.hasProcesses && !t.listened {
		t.seenAt = now
	}
}

// exit takes the kernel's report about the processes that ran under a marker. It only anticipates the removal of
// that marker, so every other rule treats both alike.
func (t *tracked) exit(e Exit, marker, now time.Time) {
	if e == ExitOfAll && marker.Equal(t.marker) {
		t.void = marker
		t.see(marker, now)
	}
	t.askBy(now.Add(askSoon)) // systemd knows the cause, or the new main process
}

// overruleExit lets a void marker count again if systemd was asked after the exit, and calls the service up.
func (t *tracked) overruleExit(now time.Time) {
	if marker := t.void; !marker.IsZero() && t.answer.marker.IsZero() && t.answer.settledUp() {
		t.void = time.Time{}
		t.see(marker, now)
	}
}

func (t *tracked) askBy(at time.Time) {
	if at.Before(t.askAt) {
		t.askAt = at
	}
}

// hear takes systemd's answer to a question that was asked under a marker.
func (t *tracked) hear(u Unit, marker time.Time) {
	ranBefore := t.answer.ran && t.answer.marker.Equal(marker)
	if len(u.Cgroups) == 0 { // processes that appear there are a reason to ask again
		u.Cgroups = t.answer.Cgroups
	}
	if errors.Is(t.err, ErrNotFound) && !u.Absent() {
		t.err = nil
	}
	if t.answer.given && u.NRestarts > t.answer.NRestarts { // the new start has cleared Result
		t.shown.Cause = api.ServiceCrashed
	}
	t.answer = answer{Unit: u, given: true, marker: marker, ran: !marker.IsZero() && (ranBefore || u.SubState == "running")}
}

func (t *tracked) broken() bool { return t.err != nil && !errors.Is(t.err, ErrNotFound) }

// needsTracking reports whether the tracking unit must be enabled or started. systemd does not start it for a
// service that was already starting when it was enabled.
func (t *tracked) needsTracking() bool {
	return !t.setUp || t.broken() || t.marker.IsZero() && t.answer.marker.IsZero() && t.answer.settledUp()
}

// unsettled reports whether systemd may soon say something else, without a change of the marker.
func (t *tracked) unsettled(now time.Time) bool {
	return t.broken() || t.answer.changing() || now.Sub(t.shown.Since) < NewFor-askOften
}

// runs reports whether the marker and systemd agree that the service is up.
func (t *tracked) runs() bool { return !t.marker.IsZero() && !t.answer.refutes(t.marker) }

// judge updates shown.
func (t *tracked) judge(now time.Time) {
	s := &t.shown
	wasUp := s.State == api.ServiceUp && !s.Checking
	awaitsMarker := t.marker.IsZero() && t.answer.settledUp()
	isUnknown := !t.setUp && t.lastRun == 0 // a marker that has gone shows that the tracking works
	s.Checking = isUnknown && (!t.answer.given || awaitsMarker)
	s.Presumed = s.Checking && !t.answer.given && t.marker.IsZero()
	s.Full, s.ReloadFailed, s.Error = t.stall.full(), t.reloadFailed(), ""
	s.Unbound, s.Starting = "", false
	if s.Checking || t.runs() && !t.stall.hung() {
		if s.State == api.ServiceDown {
			s.Since = now
		}
		s.State = api.ServiceUp
		return
	}
	if wasUp {
		t.upFor, t.upUntil = now.Sub(s.Since), now
	}
	if s.State != api.ServiceDown {
		*s = api.Service{Name: s.Name, State: api.ServiceDown, Since: now, Unnoticed: t.stall.stopped.Seconds()}
		if markerOutlivedIt := !t.runs() && !t.seenAt.IsZero(); markerOutlivedIt {
			s.Unseen = now.Sub(t.seenAt).Seconds()
		}
	}
	s.Unbound, s.Starting = t.answer.Unbound, t.cause() == api.ServiceStarting
	if t.err != nil {
		s.Error = t.err.Error()
	}
	if cause := t.cause(); replaces(cause, s.Cause) {
		s.Cause = cause
	}
}

// replaces reports whether a later cause explains more than a known one.
func replaces(later, known api.ServiceCause) bool {
	switch later {
	case "", api.ServiceStarting: // the start that follows a crash or a restart does not explain it
		return known == ""
	case api.ServiceEnded: // only an early answer has the job of a stop
		return known != api.ServiceStopped
	case api.ServiceStopped:
		return known != api.ServiceEnded
	}
	return true
}

func (t *tracked) cause() api.ServiceCause {
	switch {
	case t.runs():
		return api.ServiceHung
	case !t.answer.given || !t.answer.marker.Equal(t.marker):
		return ""
	case t.answer.died():
		return api.ServiceCrashed
	}
	return t.answer.cause()
}

// returnsSoon reports whether a service has just gone down, and systemd may be restarting it.
func (t *tracked) returnsSoon(now time.Time) bool {
	if t.shown.State != api.ServiceDown || t.lastRun == 0 || now.Sub(t.shown.Since) >= restartWithin {
		return false
	}
	starts, loops := t.answer.changing() || t.answer.settledUp(), t.lastRun < NewFor
	switch t.shown.Cause {
	case "": // systemd has not answered yet
		return true
	case api.ServiceRestarted:
		return starts
	case api.ServiceCrashed, api.ServiceStarting:
		return starts && !loops
	}
	return false
}

// describe returns the state of a service or URL at now, from its state at the last change.
func describe(s api.Service, now time.Time) api.Service {
	switch {
	case s.State == api.ServiceDown:
	case s.Checking, now.Sub(s.Since) < NewFor:
		s.State = api.ServiceNew
	default:
		s.Cause, s.Detail, s.Unnoticed, s.Unseen, s.Adopted = "", "", 0, 0, false
	}
	s.Since = s.Since.Round(0)
	return s
}
