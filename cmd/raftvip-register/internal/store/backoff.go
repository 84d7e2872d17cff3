package store

import "time"

// A refusal spaces out the logins after one has failed, because servers ban a client that keeps
// failing. Routine attempts stay below fail2ban's default of five in ten minutes.
type refusal struct {
	err error
	// files identifies the keys that were used. A login with other keys does not wait.
	files           string
	routine, urgent backoff
}

type backoff struct {
	pause time.Duration
	until time.Time
}

func (b *backoff) extend(now time.Time, first, longest time.Duration) {
	b.pause = min(max(2*b.pause, first), longest)
	b.until = now.Add(b.pause)
}

// stands returns the last error if no login may be tried yet.
func (r *refusal) stands(now time.Time, files string, urgent bool) error {
	if files != r.files {
		*r = refusal{files: files}
	}
	if urgent && now.Before(r.urgent.until) || !urgent && now.Before(r.routine.until) {
		return r.err
	}
	return nil
}

// record notes a failed login.
func (r *refusal) record(now time.Time, urgent bool, err error) {
	r.err = err
	r.routine.extend(now, time.Minute, 5*time.Minute)
	if urgent {
		r.urgent.extend(now, time.Second, time.Minute)
	}
}
