package hosttest

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core"
)

// A topic groups events, so that a flood of messages does not displace the write that explains a violation.
type topic uint8

const (
	topicDisk topic = iota
	topicNetwork
	topicMachine
	topicRequests
	topicCount
)

// eventsShown is enough for a write, its sync and its report on both sides of a restart.
const eventsShown = 8

// An event is formatted only if a violation shows it, so its arguments must never change.
type event struct {
	boot   core.Boot
	step   uint64
	format string
	args   []any
}

// events holds the latest events of one replica on one topic, across its starts.
type events struct {
	ring  [eventsShown]event
	count int
}

func (l *events) add(e event) {
	l.ring[l.count%eventsShown] = e
	l.count++
}

// String returns one indented line for each event, oldest first.
func (l *events) String() string {
	var b strings.Builder
	for i := max(0, l.count-eventsShown); i < l.count; i++ {
		e := &l.ring[i%eventsShown]
		fmt.Fprintf(&b, "  boot %d, step %d: %s\n", e.boot, e.step, fmt.Sprintf(e.format, e.args...))
	}
	return b.String()
}
