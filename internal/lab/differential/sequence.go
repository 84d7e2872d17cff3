package differential

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Sequence is a layout and what happens in it.
type Sequence struct {
	layout *layout
	steps  []step
}

// A step begins an event, or ends it if it lasts.
type step struct {
	*event
	// after is the time since the last step. 0 means that the last one has settled.
	after time.Duration
}

var catalogue = sync.OnceValue(func() map[*layout][]*event {
	all := map[*layout][]*event{}
	for _, l := range layouts {
		all[l] = eventsOf(l)
	}
	return all
})

// lasting returns the faults that are in force after the sequence.
func (s Sequence) lasting() (all []*event) {
	for _, step := range s.steps {
		if at := slices.Index(all, step.event); at >= 0 {
			all = slices.Delete(all, at, at+1)
		} else if step.ends != "" {
			all = append(all, step.event)
		}
	}
	return all
}

// then returns the sequence with a further step, and false if that cannot follow.
func (s Sequence) then(next step) (Sequence, bool) {
	possible := !slices.ContainsFunc(s.lasting(), func(e *event) bool { return e != next.event && e.excludes(next.event) })
	return Sequence{s.layout, append(slices.Clip(s.steps), next)}, possible
}

// wordsOf returns the words of an event that follows the sequence.
func (s Sequence) wordsOf(e *event) string {
	if slices.Contains(s.lasting(), e) {
		return e.ends
	}
	return e.begins
}

// Steps returns the words of each event, without the pauses.
func (s Sequence) Steps() (words []string) {
	for i, step := range s.steps {
		words = append(words, Sequence{s.layout, s.steps[:i]}.wordsOf(step.event))
	}
	return words
}

// Layout returns the name of the layout.
func (s Sequence) Layout() string { return s.layout.name }

// Preferred returns the name of the node that has the higher priority for the first address.
func (s Sequence) Preferred() string { return fmt.Sprint("n", s.layout.instances[0].preferred+1) }

func (s Sequence) String() string {
	words := s.Steps()
	for i, step := range s.steps {
		if i > 0 && step.after != 0 {
			words[i] = fmt.Sprintf("after %v %s", step.after, words[i])
		}
	}
	return s.layout.name + ": " + strings.Join(words, "; ")
}

// Parse reads what String returns.
func Parse(text string) (Sequence, error) {
	name, steps, _ := strings.Cut(text, ": ")
	at := slices.IndexFunc(layouts, func(l *layout) bool { return l.name == name })
	if at < 0 {
		return Sequence{}, fmt.Errorf("there is no layout %q", name)
	}
	s := Sequence{layout: layouts[at]}
	for words := range strings.SplitSeq(steps, "; ") {
		var next step
		if rest, timed := strings.CutPrefix(words, "after "); timed {
			var pause string
			var err error
			pause, words, _ = strings.Cut(rest, " ")
			if next.after, err = time.ParseDuration(pause); err != nil {
				return Sequence{}, err
			}
		}
		events, possible := catalogue()[s.layout], false
		if at := slices.IndexFunc(events, func(e *event) bool { return s.wordsOf(e) == words }); at >= 0 {
			next.event = events[at]
			s, possible = s.then(next)
		}
		if !possible {
			return Sequence{}, fmt.Errorf("%q cannot happen at that point of %q", words, text)
		}
	}
	return s, nil
}

// sampleEvery is how many sequences of two events stand for one, if their layout or an event is sampled.
const sampleEvery = 40

// Short returns the sequences of one and two events, and those of a fault, a test and a power loss, layout by layout.
func Short() (all []Sequence) {
	r := rand.New(rand.NewPCG(1, 8))
	for _, l := range layouts {
		events := catalogue()[l]
		for _, first := range events {
			all = append(all, Sequence{l, []step{{event: first}}})
		}
		singles := all[len(all)-len(events):]
		for _, one := range singles {
			all = append(all, one.testedLosses()...)
			all = append(all, one.interruptedFalls()...)
		}
		for _, one := range singles {
			for _, second := range events {
				if sampled := l.sampled || one.steps[0].sampled || second.sampled; sampled && r.IntN(sampleEvery) > 0 {
					continue
				}
				// Each sequence ends its faults anyway.
				if two, possible := one.then(step{event: second}); possible && one.wordsOf(second) == second.begins {
					all = append(all, two)
				}
			}
		}
	}
	return all
}

// testedLosses continues a lasting fault with a test of the tie-breaker, and the loss of either node.
func (s Sequence) testedLosses() (all []Sequence) {
	events := catalogue()[s.layout]
	tested, _ := s.then(step{event: named(events, testWords)})
	for _, words := range []string{"n1 loses power", "n2 loses power"} {
		loss := named(events, words)
		if three, possible := tested.then(step{event: loss}); possible && len(three.lasting()) == 2 {
			all = append(all, three)
		}
	}
	return all
}

// interruptedFalls lets each event hit a falling timeout, at some point of the change.
func (s Sequence) interruptedFalls() (all []Sequence) {
	if s.steps[0].begins != fallWords {
		return nil
	}
	for i, e := range catalogue()[s.layout] {
		two, _ := s.then(step{event: e, after: time.Millisecond << (i % 12)})
		all = append(all, two)
	}
	return all
}

// perLayout is how many longer sequences in a row have one layout, so that they can share a world.
const perLayout = 50

// Longer returns the sequence with a number. It has three to six events, of which some follow before
// the last has settled.
func Longer(number int) Sequence {
	r := rand.New(rand.NewPCG(uint64(number), 8))
	s := Sequence{layout: layouts[number/perLayout%len(layouts)]}
	for length := 3 + r.IntN(4); len(s.steps) < length; {
		choice := catalogue()[s.layout]
		if lasting := s.lasting(); r.IntN(4) < len(lasting) {
			choice = lasting
		}
		next := step{event: choice[r.IntN(len(choice))]}
		if r.IntN(3) > 0 {
			next.after = time.Duration(1+r.IntN(1200>>r.IntN(4))) * time.Millisecond
		}
		if longer, possible := s.then(next); possible {
			s = longer
		}
	}
	return s
}

// simpler returns the sequences that lack an event, a step or a short pause.
func (s Sequence) simpler() (all []Sequence) {
	add := func(steps []step) {
		next, possible := Sequence{layout: s.layout}, len(steps) > 0
		for i := 0; i < len(steps) && possible; i++ {
			next, possible = next.then(steps[i])
		}
		if possible && !slices.ContainsFunc(all, func(o Sequence) bool { return slices.Equal(o.steps, steps) }) {
			all = append(all, next)
		}
	}
	for _, gone := range slices.Backward(s.steps) {
		add(slices.DeleteFunc(slices.Clone(s.steps), func(o step) bool { return o.event == gone.event }))
	}
	for i := range slices.Backward(s.steps) {
		add(slices.Delete(slices.Clone(s.steps), i, i+1))
	}
	for i, hurried := range s.steps {
		if i > 0 && hurried.after != 0 {
			add(slices.Replace(slices.Clone(s.steps), i, i+1, step{event: hurried.event}))
		}
	}
	return all
}

// shrink returns a sequence that still fails, and of which no simpler one does.
func (s Sequence) shrink(fails func(Sequence) bool) Sequence {
	for {
		all := s.simpler()
		at := slices.IndexFunc(all, fails)
		if at < 0 {
			return s
		}
		s = all[at]
	}
}
