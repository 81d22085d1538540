package server

import (
	"sync"
	"time"
)

// queue passes items from the loop to one other goroutine, which takes them in batches.
type queue[T any] struct {
	mu       sync.Mutex
	items    []T
	woken    bool
	ended    bool // closed is closed; reading this is cheaper
	nonEmpty sync.Cond
	closed   chan struct{}
}

func (q *queue[T]) init() {
	q.nonEmpty.L = &q.mu
	q.closed = make(chan struct{})
}

// add appends items. The caller may reuse the slice.
func (q *queue[T]) add(items []T) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	q.nonEmpty.Signal()
}

// wake makes take return even if there are no items.
func (q *queue[T]) wake() {
	q.mu.Lock()
	q.woken = true
	q.mu.Unlock()
	q.nonEmpty.Signal()
}

// take waits for items and returns all of them. The queue takes over spare as its next buffer.
func (q *queue[T]) take(spare []T) (items []T, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 && !q.woken {
		if q.ended {
			return nil, false
		}
		q.nonEmpty.Wait()
	}
	q.woken = false
	items, q.items = q.items, spare[:0]
	return items, true
}

// pause sleeps for d. It returns false if the queue is closed first.
func (q *queue[T]) pause(d time.Duration) bool {
	select {
	case <-q.closed:
		return false
	case <-time.After(d):
		return true
	}
}

func (q *queue[T]) close() {
	q.mu.Lock()
	q.ended = true
	close(q.closed)
	q.mu.Unlock()
	q.nonEmpty.Broadcast()
}
