package wait

import "sync"

// InParallel calls f for all items in parallel, because each call may query another node. It
// returns when all calls have returned.
func InParallel[In, Out any](items []In, f func(In) Out) []Out {
	out := make([]Out, len(items))
	var all sync.WaitGroup
	for i, t := range items {
		all.Go(func() { out[i] = f(t) })
	}
	all.Wait()
	return out
}
