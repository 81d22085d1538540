package sim

// The budget of a run is counted in events, so that a run which exceeds it fails at the same step on every machine.
const (
	budgetIntervalSteps = 256
	// pendingEventsMax bounds the memory of the messages in flight.
	pendingEventsMax = 500_000
	// drawnStepsMax bounds the time of a run, and the memory of its tape. It does not apply to a given scenario, which
	// may be of any length.
	drawnStepsMax = 5_000_000
	// idleStepNanos adds the ticks and heartbeats of a cluster that waits, perhaps for hours, for a slow device.
	idleStepNanos = 200_000
	// actionsPerEvent is how many actions cost as much as one event. With devices that take no time, an event leads to
	// a sync, its completion, a task and an eviction.
	actionsPerEvent = 4
	// actionsWithinEventBase is how many actions one event may lead to, besides those that earlier events can have left
	// undone.
	actionsWithinEventBase = 50_000
)

// countAction charges the run for work that a host does within an event, such as a sync that takes no time. A replica
// that always answers such work with more of it would otherwise never reach the next event.
func (w *world) countAction() {
	w.actions++
	if w.actions-w.actionsBefore > actionsWithinEventBase+actionsPerEvent*w.steps {
		w.fail(Liveness, propertyLivelock, "more than 50,000 writes and tasks within one event, plus 4 for each earlier event")
	}
	if w.actionRate.count(w.now) > actionsPerEvent*eventsPerSecondMax {
		w.fail(Liveness, propertyLivelock, "more than 4,000,000 writes and tasks within a simulated second")
	}
	if w.actions%(actionsPerEvent*budgetIntervalSteps) == 0 {
		w.checkBudget()
	}
}

// checkBudget ends a run that has exceeded its budget, or that Options.Stop abandons.
func (w *world) checkBudget() {
	spent := max(w.steps, w.actions/actionsPerEvent)
	switch {
	case len(w.queue.far) > pendingEventsMax:
		w.fail(Liveness, propertyLivelock, "more than 500,000 events are pending")
	case spent > drawnStepsMax+w.now/idleStepNanos && w.options.Scenario == nil:
		w.fail(Liveness, propertyLivelock, "more than 5,000,000 events, plus 5,000 for each simulated second")
	case w.options.Stop != nil && w.options.Stop():
		w.result.Abandoned = true
	}
}

// livelock checks that virtual time advances. A cluster that generates ever more events within one second is stuck,
// however busy it looks.
type livelock struct {
	second uint64
	events uint64
}

// eventsPerSecondMax is far above what any scenario needs, and far below what
// would make a run hang.
const eventsPerSecondMax = 1_000_000

// count counts an event, and returns the number of events in the current second.
func (l *livelock) count(now uint64) uint64 {
	if now >= l.second {
		l.second, l.events = now+1e9, 0
	}
	l.events++
	return l.events
}
