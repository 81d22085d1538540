package plan

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// A Protocol is what the clients of a short run use.
type Protocol string

// The protocols. All but the last reach the key-value store.
const (
	ServerProtocol  Protocol = "server" // the methods of server.Server
	HTTPProtocol    Protocol = "http"   // the Go client, and plain HTTP
	RedisProtocol   Protocol = "redis"
	ServiceProtocol Protocol = "service" // all clients of a program of package service
)

var protocolWeights = Choice{{"server", 3}, {"http", 4}, {"redis", 3}, {"service", 1}}

// ShortElection is the election timeout of a short run.
const ShortElection = 100 * ms

type shortStep struct {
	kind   Kind
	form   string
	weight int
}

// shortSteps has the steps that a short run can carry out.
var shortSteps = []shortStep{
	{Crash, "", 4},
	{PowerLoss, "at-once", 3},
	{Blackout, "", 3},
	{Restart, "shutdown", 3},
	{Restart, "resign-first", 2},
	{Freeze, "process", 4},
	{Lag, "scattered all-machines", 3},
	{SlowApply, "", 4},
	{Isolate, "both-ways", 5},
	{Isolate, "inbound", 3},
	{Isolate, "outbound", 3},
	{CutLink, "", 2},
	{Hold, "clients-too", 4},
	{Reset, "", 3},
	{LoseAnswers, "torn", 2},
	{LoseAnswers, "muted", 2},
	{DiskStall, "", 4},
	{DiskFull, "in-place steady", 2},
	{DiskError, "once eio any-file steady", 3},
	{Elections, "late-messages", 6},
	{Transfer, "to-member", 4},
	{Snapshot, "alone", 2},
	{Join, "one started-first", 2},
	{Remove, "running", 2},
	{Demote, "unconditional", 1},
}

// NewShort returns the plan of a short run.
func NewShort(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 5))
	protocol, _ := deal("protocols", seed, protocolWeights, func(f Form) int { return f.Weight })
	p := &Plan{
		Format:        Format,
		Family:        "short",
		Seed:          seed,
		Short:         Protocol(protocol.Name),
		Replicas:      3,
		Latency:       LogScale(r.Float64(), ms/5, 4*ms),
		SyncTime:      LogScale(r.Float64(), ms/5, 4*ms),
		SnapshotBytes: pick[uint64](r, 256, 4<<10, 16<<10, 4<<20),
		Dense:         true,
		Tight:         r.IntN(3) == 0,
		Large:         r.IntN(4) == 0,
		NoSockets:     r.IntN(4) == 0,
	}
	p.Pause = 6*p.Latency + 2*p.SyncTime // about the time of a forwarded write

	// A plan has only a few kinds of step, so that each combination of them meets often.
	var kinds []shortStep
	for range 2 + r.IntN(4) {
		kinds = append(kinds, weighted(r, shortSteps, func(s shortStep) int { return s.weight }))
	}
	for range 3 {
		p.addEpisode(r, kinds)
	}
	if r.IntN(2) == 0 && (p.Short == HTTPProtocol || p.Short == ServiceProtocol) { // the retries of the Go clients meet all steps
		p.Steps = append(p.Steps, Step{Kind: LoseAnswers, Form: "torn", For: p.Duration})
	}
	p.sortSteps()
	p.drawLimits(r)
	return p
}

// addEpisode extends a short plan by up to three steps that overlap.
func (p *Plan) addEpisode(r *rand.Rand, kinds []shortStep) {
	at := p.Duration + LogScale(r.Float64(), 2*p.Pause, 3*ShortElection)
	for range 1 + r.IntN(3) {
		k := pick(r, kinds...)
		s := Step{
			At:     at + below(r, p.Pause),
			Kind:   k.kind,
			Form:   k.form,
			Target: pick(r, Leader, r.IntN(60)),
			For:    LogScale(r.Float64(), ShortElection/4, 8*ShortElection).Truncate(ms),
		}
		if r.IntN(20) == 0 { // it outlasts an attempt of the Go client, and the wait of a Redis command for a leader
			s.For += 1500 * ms
		}
		p.Steps = append(p.Steps, s)
		p.Duration = max(p.Duration, s.At+s.For)
		if r.IntN(2) == 0 { // the next one meets this one's consequences, or its repair
			at += pick(r, below(r, s.For), s.For)
		}
	}
}

// LogScale maps a fraction from 0 to 1 to a duration, on a logarithmic scale. It rounds to microseconds, because the last
// bits of a power differ between processors.
func LogScale(fraction float64, low, high time.Duration) time.Duration {
	return time.Duration(float64(low) * math.Pow(float64(high)/float64(low), fraction)).Round(time.Microsecond)
}

// checkShort returns an error if an otherwise valid plan asks a short run for something that only long ones do.
func (p *Plan) checkShort() error {
	switch {
	case p.Short == "":
		return nil
	case !slices.Contains(protocolWeights.Names(), string(p.Short)):
		return fmt.Errorf("short must be one of %v", protocolWeights.Names())
	case p.Service, p.Groups > 0, p.Durable, p.Secure, p.DropsErrors, p.QuotaBytes != 0, p.OldVersion != 0, p.Options != Options{}:
		return errors.New("short excludes service, groups, durable, secure, drops_errors, quota_bytes, old_version and options")
	}

	var names []string
	possible := shortSteps
	if p.Has(Wipe) {
		possible = wipeSteps
	}
	for _, s := range possible {
		names = append(names, Name(Step{Kind: s.kind, Form: s.form}))
	}
	for i, s := range p.Steps {
		if s.On != "" || !slices.Contains(names, Name(s)) {
			return fmt.Errorf("step %d: a short run cannot wait for a moment, and has only the steps %q", i+1, names)
		}
	}
	return nil
}
