package node

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// A request occupies memory from its first byte until it is answered, and clients may be slow. Large requests therefore
// share a budget. Each reserves its whole size at once, because requests that waited with a part could deadlock.

const (
	// UploadsBytesMax is the budget of requests of up to MessageBytesMax.
	UploadsBytesMax = 32 << 20
	// LongUploadsBytesMax is the budget of longer ones, which is separate so that a few of them cannot block all others.
	LongUploadsBytesMax = 16 << 20
)

// ErrUploadBudget means that the budget of requests is exhausted.
var ErrUploadBudget = Busy("too many clients are sending large requests; try again later")

type uploadBudget struct {
	bytes *semaphore.Weighted
	demand
}

// Upload is one request's part of the budget. The zero value holds nothing.
type Upload struct {
	budget *uploadBudget
	bytes  int64
}

// ReserveUpload waits until there is memory for a request of the given size, which is at most LongUploadsBytesMax.
func (s *Node) ReserveUpload(ctx context.Context, bytes int64) (Upload, error) {
	b := &s.uploads
	if bytes > MessageBytesMax {
		b = &s.longUploads
	}
	if !b.bytes.TryAcquire(bytes) {
		b.waiting.Add(1)
		defer b.waiting.Add(-1)
		if b.bytes.Acquire(ctx, bytes) != nil {
			return Upload{}, ErrUploadBudget
		}
	}
	return Upload{b, bytes}, nil
}

// Held reports whether u holds any memory.
func (u *Upload) Held() bool { return u.bytes > 0 }

// Contended reports whether u holds a part of a budget for which other requests are waiting.
func (u *Upload) Contended() bool { return u.Held() && u.budget.Contended() }

// Keep releases all but the given number of bytes.
func (u *Upload) Keep(bytes int64) {
	if bytes < u.bytes {
		u.budget.bytes.Release(u.bytes - bytes)
		u.bytes = bytes
	}
}
