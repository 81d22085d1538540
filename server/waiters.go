package server

import (
	"container/list"
	"sync"
	"sync/atomic"
)

// waiters holds the conditions of the calls of Server.Await. Only the state machine's goroutine calls add and wake, so the
// state cannot change between the first test of a condition and its entry in the list, and no change is missed.
type waiters struct {
	exist atomic.Bool // the list may have elements; this spares the apply path the lock

	mu      sync.Mutex // also held while a condition runs, so that none outlasts its call
	waiting list.List  // of *waiter, the oldest first
}

// A waiter is one call of Server.Await.
type waiter struct {
	satisfied chan struct{} // closed once the condition has held
	condition func() bool
	element   *list.Element // nil until it has had to wait
	removed   bool
}

// add tests the condition of w, and keeps it unless it holds.
func (ws *waiters) add(w *waiter, condition func() bool) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	switch {
	case w.removed: // its caller has given up just now
	case condition():
		close(w.satisfied)
	default:
		w.condition = condition
		w.element = ws.waiting.PushBack(w)
		ws.exist.Store(true)
	}
}

// wake releases the waiters whose conditions hold.
func (ws *waiters) wake() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for e := ws.waiting.Front(); e != nil; {
		w := e.Value.(*waiter)
		e = e.Next()
		if w.condition() {
			ws.waiting.Remove(w.element)
			close(w.satisfied)
		}
	}
	ws.exist.Store(ws.waiting.Len() > 0)
}

// remove forgets w. Its condition is not running afterwards, and is never called again.
func (ws *waiters) remove(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.removed = true
	if w.element != nil {
		ws.waiting.Remove(w.element) // which does nothing if wake has removed it
	}
}
