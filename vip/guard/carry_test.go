package guard

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

func TestCarriedAddressAnswersUntilItsTime(t *testing.T) {
	const lasts = 2 * time.Second
	// Each case is what follows the exit of the process that carries. It returns when the addresses must be silent.
	cases := map[string]func(t *testing.T, w *wire, p *prober, next Options) time.Duration{
		"no process": func(t *testing.T, _ *wire, p *prober, next Options) time.Duration {
			p.waitAnswered(t)
			return next.Carried
		},
		"the next process extends nothing": func(t *testing.T, w *wire, p *prober, next Options) time.Duration {
			g := open(t, w.node, next)
			g.SetDeadline(1, boottime.Now()+time.Hour)
			p.waitAnswered(t)
			return next.Carried
		},
		"the next process ends it": func(t *testing.T, w *wire, p *prober, next Options) time.Duration {
			g := open(t, w.node, next)
			p.waitAnswered(t)
			g.EndCarry()
			return boottime.Now()
		},
		"a note with another time": func(t *testing.T, w *wire, _ *prober, next Options) time.Duration {
			next.Carried += time.Hour
			if g := open(t, w.node, next); g.Carried() != 0 {
				t.Error("the guard continues a lease that the kernel does not have")
			}
			return boottime.Now()
		},
		"a late process": func(t *testing.T, w *wire, _ *prober, next Options) time.Duration {
			time.Sleep(next.Carried - boottime.Now())
			if g := open(t, w.node, next); g.Carried() != 0 {
				t.Error("the guard continues a lease that has ended")
			}
			return next.Carried
		},
	}
	for _, kind := range []Kind{BPFTCX, BPFClsact} {
		for name, follow := range cases {
			t.Run(string(kind)+"/"+name, func(t *testing.T) {
				needKernel(t, kind)
				w, opts := newWire(t), Options{Kind: kind, PinDir: newBPFFS(t)}
				g, _ := own(t, w, opts, time.Hour)
				p := newProber(t, w, time.Millisecond)
				opts.Carried = boottime.Now() + lasts
				if g.Carry([]uint32{2}, opts.Carried) == nil {
					t.Error("the addresses of another group were carried")
				}
				if err := g.Carry([]uint32{1}, opts.Carried); err != nil {
					t.Fatal(err)
				}
				crash(t, g)
				p.checkSilent(t, follow(t, w, p, opts))
				delVIPs(t, w.node)
			})
		}
	}
}
