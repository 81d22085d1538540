package explore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// Options says how to search. The zero value uses every core and has no limits.
type Options struct {
	Jobs        int    // the number of workers; zero: one per core
	MemoryBytes uint64 // stop when the search holds this much; zero: no limit
	StatesMax   uint64 // stop after about this many states; zero: no limit
	Plain       Plain
	// Progress, if it is set, is called a few times per second, never concurrently, and not after Run has returned.
	Progress func(Progress)

	// visit, if it is set, sees every new state, as the successor of an expander, and the link to it. It is for tests.
	visit func(*expander, link)
}

// Progress describes a running search.
type Progress struct {
	States, Frontier uint64 // the states that have been reached, and those of them that have not been expanded
	Depth            int
	MemoryBytes      uint64
	Elapsed          time.Duration
}

// batch is up to batchStates encoded states of one depth. A state's number is its batch's, times batchStates, plus its
// place in the batch.
type batch struct {
	number uint32
	words  []uint16
}

const batchStates = 256

// link is the last move of a shortest path to a state, and the number of the state before it.
type link struct {
	parent uint32
	move   move
}

// search is a breadth-first search. All workers finish one depth before any begins the next, so the numbers of states
// do not depend on the workers, and the first violation has a shortest path.
type search struct {
	*space
	options Options
	visited *visited
	trail   list[[]link] // by batch

	states, expanded, transitions atomic.Uint64
	depth                         atomic.Int64

	stopped atomic.Bool
	mu      sync.Mutex
	stop    Stop
	err     error
	found   *link // the move that violates a property
	because *model.Violation
}

// Run searches a scope until it is exhausted, a property is violated, a limit is reached or ctx is done. The result
// says which. Run returns an error if the scope is invalid, or one that wraps ErrInternal.
func Run(ctx context.Context, scope Scope, o Options) (*Result, error) {
	if err := scope.Check(); err != nil {
		return nil, err
	}
	began, cpuBegan := time.Now(), cli.CPUTime()
	sp, err := newSpace(&scope, o.Plain)
	if v := (*model.Violation)(nil); errors.As(err, &v) {
		r := &Result{Description: newDescription(&scope), Marks: []string{}}
		r.setViolation(inStart(&scope, v))
		return r, nil
	} else if err != nil {
		return nil, err
	}
	s := &search{space: sp, options: o, visited: newVisited()}
	defer s.report(began)()
	s.run(ctx)
	if s.err != nil {
		return nil, s.err
	}
	r := s.result()
	if s.found != nil {
		c, err := s.counterexample(s.path(*s.found), s.because)
		if err != nil {
			return nil, err
		}
		r.setViolation(c)
	}
	r.RealSeconds, r.CPUSeconds = time.Since(began).Seconds(), (cli.CPUTime() - cpuBegan).Seconds()
	return r, nil
}

// ErrInternal marks a defect of the model checker itself.
var ErrInternal = errors.New("internal error in the model checker")

func (s *search) run(ctx context.Context) {
	jobs := s.options.Jobs
	if jobs == 0 {
		jobs = runtime.GOMAXPROCS(0)
	}
	workers := make([]*worker, jobs)
	for i := range workers {
		workers[i] = &worker{search: s, expander: newExpander(s.space)}
	}
	s.guard(func() {
		workers[0].expander.initial()
		s.visited.add(workers[0].expander.fingerprint())
		workers[0].queue(0)
		workers[0].flush()
	})
	for !s.stopped.Load() {
		var frontier []batch
		for _, w := range workers {
			frontier, w.next = append(frontier, w.next...), nil
		}
		var taken atomic.Int64
		var wg sync.WaitGroup
		for _, w := range workers {
			wg.Go(func() {
				s.guard(func() {
					for i := taken.Add(1) - 1; i < int64(len(frontier)) && s.mayContinue(ctx); i = taken.Add(1) - 1 {
						w.expandBatch(frontier[i])
						frontier[i].words = nil
					}
					w.flush()
				})
			})
		}
		wg.Wait()
		if s.stopped.Load() || !slices.ContainsFunc(workers, func(w *worker) bool { return len(w.next) > 0 }) {
			return
		}
		s.depth.Add(1)
	}
}

// guard calls f, and stops the search if f panics.
func (s *search) guard(f func()) {
	defer func() {
		switch p := recover(); p {
		case nil:
		case errCapacity:
			s.halt(func() { s.stop = StopCapacity })
		default:
			s.halt(func() { s.err = fmt.Errorf("%w: %v\n%s", ErrInternal, p, debug.Stack()) })
		}
	}()
	f()
}

// halt stops the search, and lets record say why.
func (s *search) halt(record func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped.Store(true)
	record()
}

func (s *search) mayContinue(ctx context.Context) bool {
	var stop Stop
	switch o := &s.options; {
	case s.stopped.Load():
		return false
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		stop = StopTime
	case ctx.Err() != nil:
		stop = StopInterrupted
	case o.MemoryBytes > 0 && uint64(s.bytes.Load()) >= o.MemoryBytes:
		stop = StopMemory
	case o.StatesMax > 0 && s.states.Load() >= o.StatesMax:
		stop = StopStates
	default:
		return true
	}
	s.halt(func() { s.stop = stop })
	return false
}

// report calls Options.Progress until the returned function is called.
func (s *search) report(began time.Time) (stop func()) {
	if s.options.Progress == nil {
		return func() {}
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(250 * time.Millisecond)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				expanded := s.expanded.Load()
				states := s.states.Load()
				s.options.Progress(Progress{states, states - expanded, int(s.depth.Load()), uint64(s.bytes.Load()), time.Since(began)})
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

// path returns the moves from the first state, which has number zero, up to and including last.
func (s *search) path(last link) []move {
	moves := []move{last.move}
	for l := last; l.parent != 0; {
		l = s.trail.at(l.parent / batchStates)[l.parent%batchStates]
		moves = append(moves, l.move)
	}
	slices.Reverse(moves)
	return moves
}

// worker expands batches, and collects the new states in batches for the next depth.
type worker struct {
	search     *search
	expander   *expander
	current    uint32 // the number of the state that is being expanded
	words      []uint16
	links      []link
	next       []batch
	successors []successor
}

func (w *worker) expandBatch(b batch) {
	s, x, transitions := w.search, w.expander, 0
	w.current = b.number * batchStates
	for words := b.words; len(words) > 0; w.current++ {
		words = x.load(words)
		var v *model.Violation
		w.successors, v = x.expand(w.successors[:0])
		if v != nil {
			s.halt(func() {
				if s.found == nil {
					s.found, s.because = &link{w.current, w.successors[len(w.successors)-1].move}, v
				}
			})
			break
		}
		transitions += len(w.successors)
		for _, next := range w.successors {
			s.visited.prefetch(next.fingerprint)
		}
		// Most successors are known, so making the new ones again is cheaper than encoding them all.
		for _, next := range w.successors {
			added, grown := s.visited.add(next.fingerprint)
			if grown > 0 {
				s.bytes.Add(int64(grown))
			}
			if added {
				x.take(next.move)
				w.queue(next.move)
			}
		}
	}
	s.expanded.Add(uint64(w.current - b.number*batchStates))
	s.transitions.Add(uint64(transitions))
	s.bytes.Add(-2 * int64(cap(b.words)))
}

// queue adds the expander's successor to the next depth.
func (w *worker) queue(m move) {
	if visit := w.search.options.visit; visit != nil {
		visit(w.expander, link{w.current, m})
	}
	w.words, w.links = w.expander.store(w.words), append(w.links, link{w.current, m})
	if len(w.links) == batchStates {
		w.flush()
	}
}

// flush ends the batch that is being filled.
func (w *worker) flush() {
	if len(w.links) == 0 {
		return
	}
	s := w.search
	b := batch{s.trail.add(slices.Clone(w.links)), slices.Clone(w.words)}
	s.states.Add(uint64(len(w.links)))
	s.bytes.Add(int64(8*len(w.links) + 2*cap(b.words) + 64))
	w.next, w.words, w.links = append(w.next, b), w.words[:0], w.links[:0]
}
