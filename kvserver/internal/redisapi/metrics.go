package redisapi

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/metrics"
	"github.com/seaworthy-raft/seaworthy/server"
)

// redisOutcome says what a client was told.
type redisOutcome uint8

const (
	redisDone    redisOutcome = iota
	redisRefused              // an error: the command had no effect
	redisUnknown              // it may take effect
	redisOutcomes
)

var redisOutcomeNames = [redisOutcomes]string{"done", "refused", "unknown"}

// redisCounts are how often a command had each outcome.
type redisCounts [redisOutcomes]atomic.Uint64

// outcomeOf reads the reply to a command.
func outcomeOf(reply []byte) redisOutcome {
	switch {
	case len(reply) == 0 || reply[0] != '-':
		return redisDone
	case bytes.HasPrefix(reply, []byte("-UNKNOWN ")):
		return redisUnknown
	}
	return redisRefused
}

// redisKind is what a command does to keys: much of what a write costs a read does not.
type redisKind uint8

const (
	redisOther redisKind = iota
	redisRead
	redisWrite
	redisKinds
)

var redisKindNames = [redisKinds]string{"other", "read", "write"}

func (call *redisCall) kind() redisKind {
	switch {
	case call.redisCommand == nil:
	case call.flags&redisWrites != 0:
		return redisWrite
	case call.flags&redisReads != 0:
		return redisRead
	}
	return redisOther
}

func (m *merged) kind() redisKind {
	switch {
	case len(m.Writes) > 0:
		return redisWrite
	case len(m.Reads) > 0:
		return redisRead
	}
	return redisOther
}

// redisMetrics are what /metrics shows of clients of Redis.
type redisMetrics struct {
	face    *Server
	since   time.Time
	unknown redisCounts // commands that there are not
	times   [redisKinds]server.Times
}

func (m *redisMetrics) note(call *redisCall, outcome redisOutcome) {
	if call.redisCommand == nil {
		m.unknown[outcome].Add(1)
	} else {
		call.counts[outcome].Add(1)
	}
}

func (m *redisMetrics) took(kind redisKind, time time.Duration, commands int) {
	m.times[kind].Add(time, commands)
}

var (
	redisCommandsTotal = metrics.Describe("redis_commands_total", "How many commands of clients of Redis were answered, by command and outcome; in a transaction, as they are queued.", "command", "outcome")
	redisDuration      = metrics.Describe("redis_command_duration_seconds", "How long such commands took; those that are carried out together, as long as all of them.", "kind")
	redisClients       = metrics.Describe("redis_clients", "How many clients of Redis are connected.")
)

// Describe implements prometheus.Collector.
func (m *redisMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- redisCommandsTotal
	out <- redisDuration
	out <- redisClients
}

// Collect implements prometheus.Collector.
func (m *redisMetrics) Collect(out chan<- prometheus.Metric) {
	tell := func(command string, counts *redisCounts) {
		for i := range counts {
			if n := counts[i].Load(); n > 0 {
				out <- prometheus.MustNewConstMetric(redisCommandsTotal, prometheus.CounterValue, float64(n), command, redisOutcomeNames[i])
			}
		}
	}
	tell("unknown", &m.unknown)
	for _, c := range m.face.commands {
		tell(c.name, c.counts)
		for _, part := range c.parts {
			tell(part.name, part.counts)
		}
	}
	for kind, name := range redisKindNames {
		out <- metrics.NewHistogram(redisDuration, m.times[kind].Read(), m.since, name)
	}
	m.face.mu.Lock()
	clients := len(m.face.conns)
	m.face.mu.Unlock()
	out <- prometheus.MustNewConstMetric(redisClients, prometheus.GaugeValue, float64(clients))
}
