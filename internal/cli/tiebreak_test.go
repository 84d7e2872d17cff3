package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestPromiseIsMadeOnlyWhileThePairCanKeepIt(t *testing.T) {
	onTerminal(t, func(s *terminal) {
		promises := func(line, want string) {
			if out := s.run(s.n2, line); !strings.Contains(out, "\npromise   "+want) {
				s.t.Errorf("%s does not promise %q:\n%s", line, want, out)
			}
		}
		promises("status --verbose", "survives the loss of either node")
		s.run(s.n2, "drain n1")
		promises("status --verbose", "a healthy pair survives")
		promises("tiebreak show", "a healthy pair survives")
		s.n1.PowerOff()
		s.after("n1 loses power")
		promises("status --verbose", "n1 is missing, so the pair survives no further loss")
		promises("tiebreak show", "n1 is missing")
	})
}

func TestRunWhileOwnerWarnsOnceUnderLAN(t *testing.T) {
	onTerminal(t, func(s *terminal) {
		for _, tt := range []struct {
			setting  string
			warnings int
		}{{"lan", 1}, {"file:///srv/register", 0}} {
			s.run(s.n1, "tiebreak set "+tt.setting)
			time.Sleep(time.Second)
			var talk strings.Builder
			standby := whileOwner{talk: &talk}
			ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
			err := (&globals{dialer: s.n2, socket: "simulated"}).client().Leases(ctx, "", func(l api.Lease) { testutil.Must(s.t, standby.applyLease(l)) })
			cancel()
			if strings.Count(talk.String(), "no fencing token") != tt.warnings {
				s.t.Errorf("%s: %q (%v)", tt.setting, &talk, err)
			}
		}
	})
}
