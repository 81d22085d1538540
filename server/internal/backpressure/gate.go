package backpressure

import "time"

const (
	// backlogMax is the work that may wait for the state machine. It is long enough for batching, and far below the usual
	// timeouts of clients. It grows by the overhead of a batch, and by overheads times that again, up to spreadMax: larger
	// batches spread the overhead, but must stay well below the lag at which a replica is unfit.
	backlogMax = 200 * time.Millisecond
	overheads  = 7
	spreadMax  = 700 * time.Millisecond
	// A short backlog costs throughput only if batches have an overhead. The limit then grows by a further extraOverheads times
	// that overhead, up to extraMax.
	extraOverheads = 5
	extraMax       = 200 * time.Millisecond
	// entriesMin lets even very slow commands share a batch, which shows the meter whether they are slow or their batch is.
	entriesMin = 4
	// margin is the factor by which a caller's remaining time must exceed the backlog. A command is answered with its whole
	// batch, which may be as large again as the work before it. The rest is for errors of the estimate.
	margin = 3
	// A light caller needs only lightMargin, because its few commands cannot waste much work. [Gate.MakeRoom] aims at
	// roomMargin, so that it still has that when its turn has come.
	lightMargin = 2
	roomMargin  = 2.5
	// lightCommitMargin is the factor by which a light caller's remaining time must exceed that of a commit.
	lightCommitMargin = 1.25
)

// Gate decides which proposals may enter the log at one moment. The zero value admits all.
//
// The backlog of a command is the work that will still be ahead of it when it has been committed. Work that is done during
// the commit does not count, so neither slow fsyncs nor distance are taken for overload.
type Gate struct {
	Now time.Time
	// Room also limits the bytes.
	Room Room

	entries          int // unapplied
	commit, overhead time.Duration
	pause            time.Duration
	aheadMax         time.Duration // see MakeRoom; zero is no bound
	// whole spreads the overhead of a batch over its commands, and so never lets the log grow far beyond the batches that
	// were measured. own leaves it out, because a caller waits for it however short the log is.
	whole, own backlog
}

// backlog is the work in the log.
type backlog struct{ work, cost time.Duration }

// newBacklog returns the backlog of entries of a cost, of which the state machine has been applying some for a time. A batch
// that takes longer than expected raises the cost, so that a state machine that hangs gets no more work.
func newBacklog(cost time.Duration, entries, running int, elapsed time.Duration) backlog {
	if running > 0 {
		cost = max(cost, elapsed/time.Duration(running))
	}
	return backlog{work: time.Duration(entries)*cost - elapsed, cost: cost}
}

// Open reports whether the log may take another command.
func (g *Gate) Open() bool {
	if !g.Room.Open() {
		return false
	}
	if g.entries < entriesMin {
		return true
	}
	limit := backlogLimit(g.overhead) + min(extraOverheads*g.overhead, extraMax) + g.pause
	return g.whole.work-g.commit < limit && (g.aheadMax == 0 || g.own.work-g.commit < g.aheadMax)
}

// MakeRoom keeps the backlog short enough for a light caller with the given timeout. It takes back only what overhead and pauses
// have added to the limit, and nothing for a caller whom that would not help.
func (g *Gate) MakeRoom(timeout time.Duration) {
	if timeout < lightMargin*max(backlogMax+2*g.overhead, g.pause) {
		return
	}
	ahead := max(time.Duration(float64(timeout-g.ownTime())/roomMargin), backlogMax)
	if g.aheadMax == 0 || ahead < g.aheadMax {
		g.aheadMax = ahead
	}
}

// ownTime returns the time that a command takes apart from its backlog.
func (g *Gate) ownTime() time.Duration { return g.commit + 2*g.overhead + g.own.cost }

func backlogLimit(overhead time.Duration) time.Duration {
	return backlogMax + overhead + min(overheads*overhead, spreadMax)
}

// InTime reports whether the next command would be answered before a deadline, as far as its backlog is concerned. One that
// would not costs as much as any other, and ends with an unknown outcome. A light caller uses less than its share of the log.
func (g *Gate) InTime(deadline time.Time, light bool) bool {
	if deadline.IsZero() {
		return true
	}

	left := deadline.Sub(g.Now)
	if !g.CommitsInTime(left, light) {
		return false
	}

	ahead := g.own.work - g.commit
	if ahead <= g.overhead { // waiting would not shorten its time
		return true
	}
	if light {
		return left >= g.ownTime()+lightMargin*ahead
	}
	return left >= g.ownTime()+margin*ahead
}

// CommitsInTime is the part of InTime that concerns the disks and the links. A [Room] allows for a queue that doubles. A light
// caller needs less, and would not get another turn for as long as the load lasts.
func (g *Gate) CommitsInTime(left time.Duration, light bool) bool {
	return g.Room.InTime(left) || (light && float64(left) >= lightCommitMargin*float64(g.commit))
}

// Admit accounts for a command that enters the log, in an entry of the given size.
func (g *Gate) Admit(bytes uint64) {
	g.Room.pending += bytes
	g.entries++
	g.whole.work += g.whole.cost
	g.own.work += g.own.cost
}
