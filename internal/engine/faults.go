package engine

import (
	"context"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

// Undo collects the actions that end a fault.
type Undo []func()

// Add adds an action.
func (u *Undo) Add(f func()) { *u = append(*u, f) }

// Run calls the actions in the order in which they were added.
func (u *Undo) Run() {
	for _, f := range *u {
		f()
	}
}

// Most windows in which a fault matters last microseconds, and a fault at a random time rarely falls into one. An aimed
// fault waits for a moment instead, and the goroutine that reaches the moment waits for the fault.

// An aim is a step that waits for its moment.
type aim struct {
	moment Moment
	site   streams.Site // or AnySite
	left   int          // occurrences, or bytes
	hits   chan Hit
}

// AnySite makes a step wait for its moment at all machines.
const AnySite streams.Site = -1

// A Hit is the moment that a step has waited for.
type Hit struct {
	Site streams.Site
	// Conn is the connection that has reached the moment, or nil.
	Conn *streams.Conn

	release func()
}

// Begun lets the goroutine that has reached the moment continue. Call it once the fault is in effect.
func (h Hit) Begun() {
	if h.release != nil {
		h.release()
	}
}

// Strike calls inject for a step whose time has come. If the step has a moment, Strike first waits for that at a site,
// and drops the step if the moment does not come within the timeout. Otherwise inject gets the zero Hit.
func (w *World) Strike(s Step, site streams.Site, timeout time.Duration, inject func(Hit)) {
	if s.On == "" {
		inject(Hit{})
		return
	}
	a := &aim{moment: s.On, site: site, left: max(s.Count, 1), hits: make(chan Hit, 1)}
	w.mu.Lock()
	w.aims = append(w.aims, a)
	w.mu.Unlock()
	w.aiming.Add(1)
	defer w.aiming.Add(-1)
	ctx, cancel := context.WithTimeout(w.context, timeout)
	defer cancel()
	var h Hit
	select {
	case h = <-a.hits:
	case <-ctx.Done():
		if w.disarm(a) {
			return
		}
		h = <-a.hits
	}
	defer h.Begun()
	if s.After > 0 {
		h.Begun()
		Sleep(w.context, s.After)
	}
	inject(h)
}

// disarm removes an aim, and reports whether it was still waiting.
func (w *World) disarm(a *aim) (waiting bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.aims, a)
	if i >= 0 {
		w.aims = slices.Delete(w.aims, i, i+1)
	}
	return i >= 0
}

// Aiming reports whether a step may be waiting for a moment.
func (w *World) Aiming() bool { return w.aiming.Load() > 0 }

// Count counts n occurrences of a moment at a site. If the ith is one that a step waits for, it returns i and a function
// that returns once the fault is in effect.
func (w *World) Count(m Moment, site streams.Site, n int, conn *streams.Conn) (i int, fire func()) {
	if !w.Aiming() {
		return 0, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for k, a := range w.aims {
		if a.moment != m || (a.site != AnySite && a.site != site) {
			continue
		}
		if a.left > n {
			a.left -= n
			continue
		}
		w.aims = slices.Delete(w.aims, k, k+1)
		return a.left, func() {
			begun, cancel := context.WithCancel(w.context)
			a.hits <- Hit{site, conn, cancel}
			<-begun.Done()
		}
	}
	return 0, nil
}

// Reach announces a moment, and returns once any fault that has waited for it is in effect. conn may be nil.
func (w *World) Reach(m Moment, site streams.Site, conn *streams.Conn) {
	if _, fire := w.Count(m, site, 1, conn); fire != nil {
		fire()
	}
}
