package vip

import (
	"cmp"
	"slices"
	"time"
)

// A job is a step that has something to do.
type job struct {
	e      *entry
	step   step
	target linkAddr // for a foreign copy, the location of that copy
	form   KernelAddress
	// retained marks the refresh of a retained address, which needs no valid gate.
	retained bool
	// readd marks an address that another program has removed. unmarked is set if it is put back without the mark.
	readd, unmarked bool
}

// inOrder sorts jobs so that the quick ones come first: Holdings with few jobs before those with
// many, and within each, IPv4 before IPv6, which gets slower with every address. The sort is
// stable.
func inOrder(jobs []*job) {
	var count map[*Holding]int // nil if all jobs belong to one Holding
	for _, j := range jobs {
		if j.e.h != jobs[0].e.h {
			count = make(map[*Holding]int)
			for _, j := range jobs {
				count[j.e.h]++
			}
			break
		}
	}
	slices.SortStableFunc(jobs, func(a, b *job) int {
		if x, y := a.e.h, b.e.h; x != y {
			return cmp.Or(cmp.Compare(count[x], count[y]), cmp.Compare(x.order, y.order))
		}
		return cmp.Compare(a.e.ip().BitLen(), b.e.ip().BitLen())
	})
}

// holdingsOf returns the Holdings of the jobs, each once.
func holdingsOf(jobs []*job) []*Holding {
	var all []*Holding
	for _, j := range jobs {
		if (len(all) == 0 || all[len(all)-1] != j.e.h) && !slices.Contains(all, j.e.h) {
			all = append(all, j.e.h)
		}
	}
	return all
}

// permitted returns the jobs whose gates are valid at now.
func permitted(jobs []*job, now time.Duration) []*job {
	var last *Holding
	valid, refused := false, false
	for _, j := range jobs {
		if j.e.h != last {
			last, valid = j.e.h, j.e.h.gate.Valid(now)
			refused = refused || !valid
		}
	}
	if !refused {
		return jobs
	}
	out := make([]*job, 0, len(jobs))
	last = nil
	for _, j := range jobs {
		if j.e.h != last {
			last, valid = j.e.h, j.e.h.gate.Valid(now)
		}
		if valid || j.retained {
			out = append(out, j)
		}
	}
	return out
}
