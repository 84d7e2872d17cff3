package vip

import (
	"errors"
	"net/netip"
	"slices"
)

// requeueAll moves the addresses of jobs, which are IPv4 addresses, behind the other addresses
// of their links. The kernel has no call for that, but appends new addresses. So each address is
// added with a second prefix length, then deleted and added again, and is never absent. It reports
// whether it stopped because Set was called.
func (k *Keeper) requeueAll(jobs []*job, seq uint64) (stale bool) {
	bad, release := k.cfg.Guard.Hold(linksOf(jobs))
	defer release()
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j *job) bool {
		if bad[j.target.link] == nil {
			return false
		}
		k.mu.Lock()
		j.e.kernel.requeuedAt = k.now() // retry later
		k.mu.Unlock()
		return true
	})
	put := jobs
	defer func() { k.confirm(put) }()
	records := map[linkAddr]string{}
	changes := make([]Change, 0, requeueSteps*len(jobs))
	for _, j := range jobs {
		steps := requeueing(j)
		if !k.cfg.Host.Marks() {
			records[linkAddrOf(steps[0])] = j.e.want.Link
		}
		changes = append(changes, steps...)
	}
	k.setErr("address journal", k.cfg.Journal.add(records))
	var gone []linkAddr
	defer func() { k.setErr("address journal", k.cfg.Journal.remove(gone)) }()
	for len(jobs) > 0 {
		n := min(len(jobs), requeueBatch)
		if k.interrupted(seq) {
			return true
		}
		part := permitted(jobs[:n], k.now())
		batch := changes[:requeueSteps*n]
		if len(part) < n {
			batch = nil
			for _, j := range part {
				batch = append(batch, requeueing(j)...)
			}
		}
		jobs, changes = jobs[n:], changes[requeueSteps*n:]
		if len(part) == 0 {
			continue
		}
		k.mu.Lock()
		for _, c := range batch {
			if c.Kind == DeleteAddress {
				k.deletes[linkAddrOf(c)]++
			}
		}
		k.mu.Unlock()
		errs := k.cfg.Host.Change(batch)
		now := k.now()
		k.mu.Lock()
		for i, c := range batch {
			if c.Kind == DeleteAddress && errorOf(errs, i) != nil {
				k.undelete(linkAddrOf(c)) // no event will follow
			}
		}
		for i, j := range part {
			j.e.kernel.requeuedAt = now
			first := requeueSteps * i
			if errorOf(errs, first+3) == nil {
				gone = append(gone, linkAddrOf(batch[first+3]))
			}
			switch err := errorOf(errs, first+2); {
			case errorOf(errs, first) == nil && errorOf(errs, first+1) == nil && err == nil:
				k.mirror.remove(j.target.link, j.form.Prefix)
				k.mirror.add(j.target.link, k.seen(j.form))
				if j.e.kernel.form != j.form {
					k.placed(j, now)
				}
				j.e.h.log.Debug("address moved behind the interface's own addresses", "vip", j.form.Prefix, "link", j.e.want.Link)
			default:
				k.loop.reload = true // reread the kernel's state and decide again
				j.e.h.log.Warn("cannot move an address behind the interface's own addresses", "vip", j.form.Prefix, "link", j.e.want.Link, "reason", errors.Join(errs[first:first+requeueSteps]...))
			}
		}
		k.mu.Unlock()
	}
	return false
}

// requeueing returns the changes that move a job's address behind the others.
func requeueing(j *job) []Change {
	beside := j.form
	beside.Prefix = netip.PrefixFrom(j.e.ip(), 32)
	if j.form.Prefix.IsSingleIP() {
		beside.Prefix = netip.PrefixFrom(j.e.ip(), 31)
	}
	beside.Subnet = beside.Prefix.Masked()
	beside.NoPrefixRoute = true
	return []Change{
		{Kind: AddAddress, Link: j.target.link, Address: beside}, {Kind: DeleteAddress, Link: j.target.link, Address: j.form},
		{Kind: AddAddress, Link: j.target.link, Address: j.form}, {Kind: DeleteAddress, Link: j.target.link, Address: beside},
	}
}

const (
	// requeueSteps is the number of changes per address in requeueAll. requeueBatch is the number
	// of addresses per request to the kernel.
	requeueSteps = 4
	requeueBatch = 32
)
