package reports

import (
	"encoding/json"
	"testing"
	"time"
)

func TestNewerOfPushedAndRegularReportWins(t *testing.T) {
	for _, tt := range []struct {
		ahead, age time.Duration // of the push
		want       string
	}{{time.Millisecond, 0, "pushed"}, {-time.Millisecond, 0, "relayed"}, {time.Hour, Fresh + 1, "relayed"}} {
		clock, table := time.Now(), newTable(func() time.Duration { return time.Minute })
		table.Put(Seen{Report: Report{NodeID: "a", Health: json.RawMessage("relayed"), Clock: clock}, Age: time.Second})
		table.pushed["a"] = Pushed{Push{Health: json.RawMessage("pushed"), Clock: clock.Add(tt.ahead)}, time.Minute - tt.age}
		if got := table.All()[0]; string(got.Health) != tt.want || (got.Age == 0) != (tt.want == "pushed") {
			t.Errorf("%+v: %s of age %v", tt, got.Health, got.Age)
		}
	}
}
