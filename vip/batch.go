package vip

import "time"

const (
	// addBatch and deleteBatch are the sizes of the first batch. The first announcement of a
	// takeover is sent after one address.
	addBatch    = 1
	deleteBatch = 16
	// batchTime is the target duration of a batch. It is the longest that a Set, or the expiry of
	// the lease, goes unnoticed.
	batchTime = time.Millisecond
	// largestBatch is the maximum number of changes in one request to the kernel.
	largestBatch = 256
)

// A batchSize is the number of addresses to change in one request. It grows while requests are fast
// and shrinks when the kernel is slow: each IPv6 address costs more the more the link has.
type batchSize struct{ n int }

func newBatchSize(first int) *batchSize { return &batchSize{n: first} }

// of returns the size of the next batch when left addresses remain.
func (b *batchSize) of(left int) int { return min(b.n, left) }

// took records how long a batch of n took. A batch that the scheduler interrupted makes the next
// one smaller, which is cheaper than a system call to detect that.
func (b *batchSize) took(n int, d time.Duration) {
	most := min(4*n, largestBatch)
	b.n = most
	if d > 0 {
		b.n = int(min(int64(most), max(int64(n)*int64(batchTime)/int64(d), 1)))
	}
}
