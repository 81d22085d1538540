package httpapi

import (
	"sync"
	"time"
)

// workerLife is how long goroutines are reused. It bounds the time for which a burst leaves idle ones behind.
const workerLife = time.Second

// workers runs the calls of batches on reused goroutines, because a new one would have to grow its stack for each call.
type workers struct {
	stopped <-chan struct{} // ends the idle goroutines early

	mu   sync.Mutex
	idle chan func() // idle goroutines receive from it; nil if all have been retired
}

// run calls f on an idle goroutine, or on a new one. It never waits.
func (w *workers) run(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.idle == nil {
		w.idle = make(chan func())
		go w.retireLater()
	}

	select {
	case w.idle <- f:
	default:
		go work(f, w.idle)
	}
}

func work(first func(), next <-chan func()) {
	first()
	for f := range next {
		f()
	}
}

// retireLater waits for workerLife, and then lets all goroutines end after their current calls.
func (w *workers) retireLater() {
	select {
	case <-time.After(workerLife):
	case <-w.stopped:
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.idle)
	w.idle = nil
}
