package backpressure

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// The meter knows only past commands, and only this replica's state machine. So a window is also limited to idleWindow
	// more commands than were recently answered within promptTime. It doubles with each round trip while that holds.
	idleWindow = 128
	promptTime = time.Second

	// margin is the factor by which a caller's remaining time must exceed the expected wait for the answer. A command is
	// answered with its whole batch, which may be as large again as the work before it, and a follower applies it later still.
	margin = 3
)

// Errors of [Window.Enter].
var (
	// ErrFull means that too many bytes are waiting already, or that the caller's context has ended.
	ErrFull = errors.New("backpressure: the window is full")
	// ErrEnded means that the window's leadership has ended.
	ErrEnded = errors.New("backpressure: the leader has changed")
)

// Window limits the commands that one replica has in flight to one leader. It is safe for concurrent use.
//
// Callers enter in order. One whose deadline would probably pass before its answer is set aside, because its command would
// cost as much as any other, and end with an unknown outcome.
type Window struct {
	meter    *Meter
	bytesMax uint64
	ended    <-chan struct{}

	mu           sync.Mutex
	inFlight     int
	alone        bool          // the latest command has entered an empty window
	workedBefore time.Duration // the state machine's busy time at that moment
	queue, aside list.List     // of *waiter, the oldest first
	waitingBytes uint64
	transit      time.Duration // the part of each answer's time that the network and the disks take
	latency      time.Duration // of the latest answer, without transit and overhead
	pace         time.Duration // that latency, divided by the position of its command

	// prompt counts the prompt answers since promptSince, and promptBefore those of the promptTime before.
	prompt, promptBefore int
	promptSince          time.Time
}

type waiter struct {
	deadline time.Time // zero: none
	bytes    uint64
	entered  chan struct{} // closed when slot is set
	slot     Slot

	list    *list.List // nil once it has entered
	element *list.Element
}

// NewWindow returns a window in which commands of up to bytesMax may wait, until ended is closed.
func NewWindow(m *Meter, bytesMax uint64, ended <-chan struct{}) *Window {
	return &Window{meter: m, bytesMax: bytesMax, ended: ended}
}

// Enter waits until a command of the given size may be sent to the log. The caller must release the slot when the command
// has been answered, even if ctx has ended long before.
func (w *Window) Enter(ctx context.Context, bytes uint64) (Slot, error) {
	now := time.Now()
	deadline, _ := ctx.Deadline()

	w.mu.Lock()
	if w.queue.Len() == 0 && w.inFlight < w.size(now) && w.admitsAtOnce(deadline, now) {
		slot := w.take(now)
		w.mu.Unlock()
		return slot, nil
	}
	if w.waitingBytes > 0 && w.waitingBytes+bytes > w.bytesMax {
		w.mu.Unlock()
		return Slot{}, ErrFull
	}
	caller := &waiter{deadline: deadline, bytes: bytes, entered: make(chan struct{})}
	w.link(caller, &w.queue)
	w.dispatch(now)
	w.mu.Unlock()

	return w.await(ctx, caller)
}

func (w *Window) await(ctx context.Context, caller *waiter) (Slot, error) {
	err := ErrFull
	select {
	case <-caller.entered:
		if ctx.Err() == nil {
			return caller.slot, nil
		}
	case <-ctx.Done():
	case <-w.ended:
		err = ErrEnded
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if caller.list == nil { // it has entered meanwhile
		w.inFlight--
	} else {
		w.unlink(caller)
	}
	w.dispatch(time.Now())
	return Slot{}, err
}

func (w *Window) take(now time.Time) Slot {
	w.alone = w.inFlight == 0
	if w.alone {
		w.workedBefore = w.meter.busy.until(now)
	}
	w.inFlight++
	return Slot{window: w, since: now, position: w.inFlight}
}

// size returns how many commands may be in flight.
func (w *Window) size(now time.Time) int {
	if age := now.Sub(w.promptSince); age >= promptTime {
		w.promptBefore = w.prompt
		if age >= 2*promptTime {
			w.promptBefore = 0
		}
		w.prompt = 0
		w.promptSince = now
	}
	return w.meter.fitting(min(w.meter.trusted(), idleWindow+max(w.prompt, w.promptBefore)))
}

// admitsAtOnce reports whether a new caller may take a free slot. Without a sign of overload, the latency is mostly
// noise, which does not grow with the number of commands.
func (w *Window) admitsAtOnce(deadline, now time.Time) bool {
	switch {
	case w.inFlight == 0:
		return true
	case w.aside.Len() == 0 && w.latency < workTime:
		return hasTime(deadline, now, w.ownWork())
	}
	return hasTime(deadline, now, w.expectedWait())
}

// ownWork returns the time for the commands in flight, and one more, without the overhead of their batches.
func (w *Window) ownWork() time.Duration {
	return time.Duration(w.inFlight+1) * time.Duration(w.meter.marginal.Load())
}

// expectedWait returns the time until the next command would be answered. The latency includes the work of other replicas,
// which does not shrink with this window, but may grow with it. The pace is too high for the first commands of a batch, so
// it is capped, and cannot cost a patient caller its place.
func (w *Window) expectedWait() time.Duration {
	return max(w.ownWork(), w.latency, min(time.Duration(w.inFlight+1)*w.pace, promptTime))
}

func hasTime(deadline, now time.Time, wait time.Duration) bool {
	return deadline.IsZero() || deadline.Sub(now) >= margin*wait
}

// dispatch fills the free slots: from the queue, and then with the latest callers that were set aside.
func (w *Window) dispatch(now time.Time) {
	for w.queue.Len()+w.aside.Len() > 0 && w.inFlight < w.size(now) {
		next, wait := w.queue.Front(), w.expectedWait()
		if next == nil {
			next = w.aside.Back()
			if w.inFlight == 0 { // only a further command can correct an estimate that a stall has raised
				wait = time.Duration(w.meter.usual.Load())
			}
		}

		switch caller := next.Value.(*waiter); {
		case hasTime(caller.deadline, now, wait):
			w.unlink(caller)
			caller.slot = w.take(now)
			close(caller.entered)
		case caller.list == &w.queue:
			w.unlink(caller)
			w.link(caller, &w.aside)
		default: // the earlier ones usually have even less time
			return
		}
	}
}

func (w *Window) link(caller *waiter, to *list.List) {
	caller.list = to
	caller.element = to.PushBack(caller)
	w.waitingBytes += caller.bytes
}

func (w *Window) unlink(caller *waiter) {
	caller.list.Remove(caller.element)
	caller.list = nil
	w.waitingBytes -= caller.bytes
}

// InUse reports whether any command is in flight or waiting.
func (w *Window) InUse() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.inFlight != 0 || w.waitingBytes != 0
}

// Slot is one command's place in a window. The zero value has none.
type Slot struct {
	window   *Window
	since    time.Time
	position int // among the commands in flight, when it entered
}

// Release frees the slot, unless that has been done. applied says that the command has been answered with its result.
func (s *Slot) Release(applied bool) {
	w := s.window
	if w == nil {
		return
	}
	s.window = nil

	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if applied {
		w.noteAnswer(s, now.Sub(s.since))
	}
	w.inFlight--
	w.dispatch(now)
}

// noteAnswer records the time that the command in a slot has taken.
//
// Only waiting for other commands is a sign of overload: to hold callers back would not shorten the transit. A command that
// was alone in the window measures the transit, as the time in which the state machine did not work. A window that holds
// callers back needlessly soon has such a command, and so corrects itself.
func (w *Window) noteAnswer(s *Slot, took time.Duration) {
	if w.alone {
		worked := w.meter.busy.until(s.since.Add(took)) - w.workedBefore
		w.transit = max(took-worked, 0)
	}
	w.transit = min(max(w.transit, time.Duration(w.meter.trip.Load())), took)

	// However few commands are in flight, one can wait for the overhead of the current batch, and of its own.
	overhead := 2 * time.Duration(w.meter.overhead.Load())
	w.latency = max(took-w.transit-overhead, 0)
	w.pace = w.latency / time.Duration(s.position)
	if took <= promptTime {
		w.prompt = min(w.prompt+1, countMax)
	}
}
