package reboot

import (
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"

	"github.com/seaworthy-raft/seaworthy/core/digest"
	"github.com/seaworthy-raft/seaworthy/internal/engine/kernel"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// A place identifies a moment at which a crash can strike by the code that leads to it. It is the same in every boot.
type place uint64

// An aim chooses the moment of a boot's crash.
//
// Nearly all file operations come from a few places in the code, and most bugs lie in the others: in a compaction, a
// restore or a recovery. The chance of a crash therefore falls with each visit to a place, so that all places get about
// as many crashes.
type aim struct {
	job    *job
	record *record // nil for the reference, which only counts the places
	random *rand.Rand

	disarmed bool
	// opening means that the boot has made no call but Open.
	opening bool
	// untouched means that a crash would leave what the last one has left.
	untouched bool
	// closeOneIn is zero until Close begins.
	closeOneIn int
	// call combines the different places since the last call, so that the end of a rare call is rare too.
	call map[place]bool
	// tearable means that the latest operation was a write to more than one sector.
	tearable bool
	// firstOpenLeft counts down the operations before a crash in the first Open.
	firstOpenLeft int
}

// The weights of the kinds of moment. A power loss before a sync can also leave any state since the last one.
const (
	syncWeight   = 2.0
	changeWeight = 0.7
	returnWeight = 0.4
)

const (
	// The chance of a crash is inversely proportional to the visits, raised to the power decay. That is above 1 because many
	// seeds never reach a rare place.
	decay       = 1.3
	progressMin = 0.15
	// chanceMax lets some boots reach the later operations of a rare sequence.
	chanceMax = 0.4

	openOperationsCounted = 8

	sectorBytes = 512
	// placesMin keeps the first boots of a simple state machine from crashing at once.
	placesMin = 16
	// afterKillOneIn is the least chance of a crash in some of the boots that have inherited unsynced changes. The first
	// sync would end that state.
	afterKillOneIn = 5
)

func newAim(j *job, r *record, random *rand.Rand) *aim {
	a := &aim{job: j, record: r, random: random, disarmed: r == nil || j.Last, opening: true, call: map[place]bool{}}
	a.untouched = !j.History.Killed
	if r != nil {
		a.firstOpenLeft = random.IntN(r.OpenOperations + 1)
	}
	return a
}

func (a *aim) disarm() { a.disarmed = true }

// armed reports whether the boot may crash now.
func (a *aim) armed() bool {
	h, p := &a.job.History, &a.job.Plan
	return !a.disarmed && h.Reached >= p.Calm && (h.Opened || p.Theme == rebuilt.FirstOpen)
}

// endOpen follows Open.
func (a *aim) endOpen() { a.opening = false }

// beginStep precedes a call that may change the state, or a wait.
func (a *aim) beginStep() { a.untouched = false }

// beginClose precedes Close. The process is about to end anyway, so a crash costs no further boot.
func (a *aim) beginClose() { a.closeOneIn = pick(a.random, 2, 3, 5, 12) }

// beforeOperation reports whether to crash before a file operation, which the caller's goroutine is about to make.
func (a *aim) beforeOperation(op kernel.FileCall) bool {
	p, weight := here(), changeWeight
	if op.Kind == kernel.Sync {
		weight = syncWeight
	}

	// Every boot passes through Open. If each of a database's many operations there counted fully, few would get further.
	if a.opening && a.record != nil && a.record.OpenOperations > openOperationsCounted {
		weight *= openOperationsCounted / float64(a.record.OpenOperations)
	}

	// Few small records cross a sector's boundary, and only those can be torn. Each is worth as much as a rare place.
	if a.tearable {
		p = place(digest.Word(uint64(p), 1))
	}
	a.tearable = op.Size > 0 && op.Offset/sectorBytes != (op.Offset+int64(op.Size)-1)/sectorBytes
	a.call[p] = true

	crash := a.visit(p, weight)
	a.untouched = a.untouched && op.Kind == kernel.Sync
	switch {
	case !a.armed():
		return false
	case !a.job.History.Opened: // The first Open has no second visit.
		a.firstOpenLeft--
		return a.firstOpenLeft < 0
	}
	return crash || oneIn(a.random, a.closeOneIn)
}

// here returns the place of the caller, without the test's own frames.
func here() place {
	var pcs [48]uintptr
	var hash uint64
	base := reflect.ValueOf(newAim).Pointer() // The executable may be position-independent.
	for _, pc := range pcs[:runtime.Callers(2, pcs[:])] {
		if strings.HasSuffix(runtime.FuncForPC(pc-1).Name(), "reboot.(*worker).call") {
			break
		}
		hash = digest.Word(hash, uint64(pc-base))
	}
	return place(hash)
}

// afterCall reports whether to crash after a call has returned.
func (a *aim) afterCall(method string) bool {
	hash, weight := digest.Bytes(0, []byte(method)), returnWeight
	if a.tearable {
		hash = digest.Word(hash, 1)
		weight = syncWeight
	}
	for p := range a.call {
		hash += uint64(p) // in any order
	}
	clear(a.call)
	return a.visit(place(hash), weight) && a.armed()
}

// visit counts a visit to a place, and draws whether a crash strikes there.
func (a *aim) visit(p place, weight float64) bool {
	h, plan := &a.job.History, &a.job.Plan
	h.Visits[p]++
	if a.disarmed || a.untouched {
		return false
	}
	if h.Killed && a.job.Boot%2 == 0 && oneIn(a.random, afterKillOneIn) {
		return true
	}

	// At the beginning of the log all places are new, so a first visit says less about how rare one is.
	progress := progressMin + float64(h.Reached)/float64(plan.Entries)
	share := plan.Intensity / float64(max(placesMin, a.record.Places, len(h.Visits)))
	return a.random.Float64() < min(chanceMax, weight*share*progress/math.Pow(float64(h.Visits[p]), decay))
}

// losesPower reports whether the crash is a power loss, and not a kill.
func (a *aim) losesPower() bool {
	switch a.job.Plan.Theme {
	case rebuilt.Kill:
		return false
	case rebuilt.FirstOpen:
		return !oneIn(a.random, 4)
	case rebuilt.AfterKill: // mostly in turns
		return a.job.History.Killed != oneIn(a.random, 5)
	}
	return true
}
