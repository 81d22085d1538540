package redisapi

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node/metrics"
	"github.com/seaworthy-raft/seaworthy/server"
)

// outcome classifies a reply.
type outcome uint8

const (
	outcomeDone    outcome = iota
	outcomeRefused         // an error: the command had no effect
	outcomeUnknown         // it may take effect
	numOutcomes
)

var outcomeNames = [numOutcomes]string{"done", "refused", "unknown"}

// outcomeCounts counts the outcomes of one command.
type outcomeCounts [numOutcomes]atomic.Uint64

// outcomeOf classifies an encoded reply.
func outcomeOf(reply []byte) outcome {
	switch {
	case len(reply) == 0 || reply[0] != '-':
		return outcomeDone
	case bytes.HasPrefix(reply, []byte("-UNKNOWN ")):
		return outcomeUnknown
	}
	return outcomeRefused
}

// commandKind separates reads from writes, whose latencies differ widely.
type commandKind uint8

const (
	kindOther commandKind = iota
	kindRead
	kindWrite
	numKinds
)

var kindNames = [numKinds]string{"other", "read", "write"}

func (call *invocation) kind() commandKind {
	switch {
	case call.command == nil:
	case call.flags&flagWrite != 0:
		return kindWrite
	case call.flags&flagRead != 0:
		return kindRead
	}
	return kindOther
}

func (m *merged) kind() commandKind {
	switch {
	case len(m.Writes) > 0:
		return kindWrite
	case len(m.Reads) > 0:
		return kindRead
	}
	return kindOther
}

// collector exports the metrics of Redis clients.
type collector struct {
	server  *Server
	since   time.Time
	unknown outcomeCounts // of unknown commands
	times   [numKinds]server.Times
}

func (m *collector) note(call *invocation, o outcome) {
	if call.command == nil {
		m.unknown[o].Add(1)
	} else {
		call.counts[o].Add(1)
	}
}

func (m *collector) took(kind commandKind, time time.Duration, commands int) {
	m.times[kind].Add(time, commands)
}

var (
	commandsDesc = metrics.Describe("redis_commands_total",
		"Redis commands answered, by command and outcome. Commands in MULTI count when they are queued.", "command", "outcome")
	durationDesc = metrics.Describe("redis_command_duration_seconds",
		"Latency of Redis commands. Each command of a batch counts with the duration of the batch.", "kind")
	clientsDesc = metrics.Describe("redis_clients", "Number of connected Redis clients.")
)

// Describe implements prometheus.Collector.
func (m *collector) Describe(out chan<- *prometheus.Desc) {
	out <- commandsDesc
	out <- durationDesc
	out <- clientsDesc
}

// Collect implements prometheus.Collector.
func (m *collector) Collect(out chan<- prometheus.Metric) {
	emit := func(command string, counts *outcomeCounts) {
		for i := range counts {
			if n := counts[i].Load(); n > 0 {
				out <- prometheus.MustNewConstMetric(commandsDesc, prometheus.CounterValue, float64(n), command, outcomeNames[i])
			}
		}
	}
	emit("unknown", &m.unknown)
	for _, c := range m.server.commands {
		emit(c.name, c.counts)
		for _, part := range c.subcommands {
			emit(part.name, part.counts)
		}
	}
	for kind, name := range kindNames {
		out <- metrics.NewHistogram(durationDesc, m.times[kind].Read(), m.since, name)
	}
	m.server.mu.Lock()
	clients := len(m.server.conns)
	m.server.mu.Unlock()
	out <- prometheus.MustNewConstMetric(clientsDesc, prometheus.GaugeValue, float64(clients))
}
