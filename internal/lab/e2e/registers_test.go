package e2e

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"
)

// The control plane is modelled as independent registers that begin empty: one for each address,
// member, drain and setting. A request is a compare-and-set.
type request struct {
	register string
	// expect is the value that the request needs, or anything. A read expects and sets the value
	// that it saw.
	expect, set string
}

const anything = "*"

// A reply is what a client has learnt of its request.
type reply string

const (
	carriedOut reply = "done"
	// mismatched: refused because the register had another value than the expected one.
	mismatched reply = "refused"
	// uncertain: it may take effect at any later time, or never.
	uncertain reply = "uncertain"
)

func operation(r request, o reply, called, returned int64) porcupine.Operation {
	if o == uncertain {
		returned = math.MaxInt64 // after all reads is as good as never
	}
	return porcupine.Operation{Input: r, Output: o, Call: called, Return: returned}
}

var registers = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		by := map[string][]porcupine.Operation{}
		for _, op := range history {
			name := op.Input.(request).register
			by[name] = append(by[name], op)
		}
		return slices.Collect(maps.Values(by))
	},
	Init: func() any { return "" },
	Step: func(value, input, output any) (bool, any) {
		if r := input.(request); r.expect == anything || r.expect == value {
			return output != mismatched, r.set
		}
		return output != carriedOut, value
	},
	DescribeOperation: func(input, output any) string {
		r := input.(request)
		return fmt.Sprintf("%s: %q to %q: %s", r.register, r.expect, r.set, output)
	},
}

func TestLinearizabilityModelJudgesHistories(t *testing.T) {
	add, absent, present := request{"a", "", "there"}, request{"a", "", ""}, request{"a", "there", "there"}
	type step struct {
		request
		reply
	}
	for _, tt := range []struct {
		name  string
		steps []step
		want  bool
	}{
		{"added and refused", []step{{add, carriedOut}, {add, mismatched}, {present, carriedOut}}, true},
		{"added twice", []step{{add, carriedOut}, {add, carriedOut}}, false},
		{"a stale refusal", []step{{add, mismatched}}, false},
		{"a lost change", []step{{add, carriedOut}, {absent, carriedOut}}, false},
		{"late", []step{{add, uncertain}, {absent, carriedOut}, {present, carriedOut}}, true},
		{"never", []step{{add, uncertain}, {absent, carriedOut}}, true},
		{"undone", []step{{add, uncertain}, {present, carriedOut}, {absent, carriedOut}}, false},
	} {
		var history []porcupine.Operation
		for i, s := range tt.steps {
			history = append(history, operation(s.request, s.reply, int64(2*i), int64(2*i+1)))
		}
		if got := porcupine.CheckOperations(registers, history); got != tt.want {
			t.Errorf("%s: linearizable is %v", tt.name, got)
		}
	}
}
