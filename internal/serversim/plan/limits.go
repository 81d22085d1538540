package plan

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A Limit is a constant of the product that a plan can lower. A run has a few hundred requests, and would never reach the
// capacities, thresholds and periods that are meant for production. Package worker rewrites the constant's uses in the
// functions of its own package, so the product needs no hook.
type Limit struct {
	// Name is the package's directory, a dot, and the constant. Saved plans contain it, so it stays when the package moves.
	Name string
	// Min is the lowest value with which all properties hold. A plan draws up to four times that.
	Min int64
	// Type is what an untyped constant is used as, apart from direct comparisons. The default is int.
	Type string
	// Refuses is set if clients are refused at the limit. Only a dense and tight plan lowers it, and always does.
	Refuses bool
	// Delays is set if the end of a run waits for the limit to pass. A plan that lowers any limit lowers this one fully.
	Delays bool
	// Feeds is set if it bounds the changes that are kept for streams. The step stall-party needs them to hold large values.
	Feeds bool
}

// ChangesLimit names the limit on the changes that the store keeps for watches.
const ChangesLimit = "kvserver/internal/store.ChangesBytesMax"

// Limits has all limits. It must not be modified.
var Limits = []Limit{
	{Name: "replica.arenaKeepBytes", Min: 64},
	{Name: "replica.batchEntriesMax", Min: 2},
	{Name: "replica.heldMax", Min: 8},
	{Name: "replica.repliesBytes", Min: 8},

	{Name: "wal.fetchLandmarksMax", Min: 1},
	{Name: "wal.firstSegmentBytes", Min: 4 << 10, Type: "int64"},
	{Name: "wal.gatherMax", Min: 256},
	{Name: "wal.landmarkBytes", Min: 1 << 10, Type: "int64"},
	{Name: "wal.sparePieceBytes", Min: 4 << 10, Type: "int64"},
	{Name: "wal.verifyLoadBytes", Min: 256, Type: "uint64"},

	{Name: "server.chunkBytes", Min: 512},
	{Name: "server.canceledMax", Min: 1},
	{Name: "server.changesMax", Min: 3, Refuses: true},
	{Name: "server.gatherBytesMax", Min: 64, Type: "uint64"},
	{Name: "server.inboxBytes", Min: 4 << 10, Refuses: true},
	{Name: "server.lagPeriod", Min: int64(100 * ms)},
	{Name: "server.overlapTripMin", Min: int64(ms / 100)},
	{Name: "server.queueBytes", Min: 2 << 10, Refuses: true},
	{Name: "server.queuedReadBytes", Min: 4 << 10, Refuses: true},
	{Name: "server.resolveEntriesMax", Min: 1, Type: "core.Index"},
	{Name: "server.savesMax", Min: 2},
	{Name: "server.smallCommandBytes", Min: 64},
	{Name: "server.smallDataBytes", Min: 16},
	{Name: "server/internal/backpressure.backlogMax", Min: int64(ms)},
	{Name: "server/internal/backpressure.entriesMin", Min: 1},
	{Name: "server/internal/backpressure.firstCommands", Min: 1, Type: "int64"},
	{Name: "server/internal/backpressure.sampleTime", Min: int64(ms)},
	{Name: "server/internal/backpressure.windowBytesMin", Min: 4 << 10, Type: "uint64"},
	{Name: "server/internal/backpressure.windowMemory", Min: int64(200 * ms)},
	{Name: "server/internal/backpressure.queueTime", Min: int64(ms)},
	{Name: "server/internal/datadir.pageBytes", Min: 256, Type: "uint64"},
	{Name: "server/internal/logspace.backlogSnapshots", Min: 1, Type: "uint64"},
	{Name: "server/internal/logspace.idleLogBytes", Min: 256},
	{Name: "server/internal/logspace.residentBytesMax", Min: 256, Type: "uint64"},
	{Name: "server/internal/logspace.shrinkBytesMin", Min: 1 << 10, Type: "uint64"},
	{Name: "server/internal/transport.answerBytesMax", Min: 64, Refuses: true},
	{Name: "server/internal/transport.bulkBytes", Min: 256},
	{Name: "server/internal/transport.chunkRepeatMin", Min: int64(100 * ms)},
	{Name: "server/internal/transport.congestedBytes", Min: 64},
	{Name: "server/internal/transport.directBytesMax", Min: 64},
	{Name: "server/internal/transport.expressBytesMax", Min: 256},
	{Name: "server/internal/transport.outboxBatchBytes", Min: 32},
	{Name: "server/internal/transport.smallBufferBytes", Min: 1 << 10},

	{Name: "server/internal/trunk.batchBytes", Min: 256},
	{Name: "server/internal/trunk.keptBytes", Min: 64},
	{Name: "server/internal/trunk.lingerStreamsMin", Min: 1},
	{Name: "server/internal/trunk.payloadMax", Min: 256},
	{Name: "server/internal/trunk.quantum", Min: 1 << 10},
	{Name: "server/internal/trunk.window", Min: 8 << 10},
	{Name: "server/multiraft.drainingMax", Min: 1},
	{Name: "server/multiraft.lagMax", Min: 2, Type: "core.Index"},
	{Name: "server/multiraft.servingMax", Min: 8},
	{Name: "server/multiraft.syncingMax", Min: 1},
	{Name: "server/multiraft.transfersMax", Min: 1},
	{Name: "internal/hosting.SnapshotsMax", Min: 1},
	{Name: "internal/hosting.queuesLog2", Min: 1, Type: "int32"},
	{Name: "internal/hosting.readRoundBurst", Min: int64(ms / 10)},
	{Name: "internal/hosting.saveLease", Min: int64(100 * ms)},
	{Name: "internal/hosting.sendLease", Min: int64(100 * ms)},
	{Name: "internal/logqueue.bytesMax", Min: 16 << 10},
	{Name: "internal/journal.aloneStores", Min: 1},
	{Name: "internal/journal.compactSegments", Min: 1, Type: "int64"},
	{Name: "internal/journal.fullPause", Min: int64(100 * ms)},
	{Name: "internal/journal.gatherRounds", Min: 1},
	{Name: "internal/journal.reserveBytes", Min: 16 << 10, Type: "int64"},
	{Name: "internal/journal.tableBytes", Min: 2 << 10},
	{Name: "internal/journal.tailAge", Min: int64(2 * time.Second)},

	{Name: "internal/host/failover.avoidTime", Min: int64(time.Second)},
	{Name: "internal/host/failover.batchShare", Min: 1},
	{Name: "internal/host/failover.refusedTime", Min: int64(100 * ms)},
	{Name: "internal/host/failover.readBytesMax", Min: 16},
	{Name: "internal/host/failover.sharedBytesMax", Min: 64},
	{Name: "internal/host/node.smallReplyBytes", Min: 16},
	{Name: "internal/host/node/web.smallBodyBytes", Min: 16, Type: "int64"},
	{Name: "service/internal/machine.pendingBytesMax", Min: 256},
	{Name: "service/internal/machine.pendingCommandsMax", Min: 2},
	{Name: "service/internal/machine.savedBytesMax", Min: 256},
	{Name: "service/internal/exact.zonesMax", Min: 1},
	{Name: "service/internal/machine.FeedBytesMax", Min: 4 << 10, Feeds: true},
	{Name: "service/internal/redis.smallBytes", Min: 16},

	{Name: "kv.leafBytes", Min: 128, Type: "uint64"},
	{Name: "kv.chunkBytesMax", Min: 256},
	{Name: "kv.claimsMax", Min: 1},
	{Name: "kv.doomedBytes", Min: 16},
	{Name: "kv.dropBytes", Min: 64},
	{Name: "kv.pageBytes", Min: 64},
	{Name: "kv.pageRecordsMax", Min: 2},
	{Name: "kv.passBytes", Min: 64, Type: "uint64"},
	{Name: "kv.prefetchKeysMin", Min: 2},
	{Name: "kv.prefetchLeavesMin", Min: 2},
	{Name: "kv.removalsMax", Min: 16},
	{Name: "kv.resumeVerifiedBytes", Min: 1, Type: "uint64"},
	{Name: "kv.scrubBytes", Min: 256},
	{Name: "kv.slabBytes", Min: 1 << 10},
	{Name: "kv.smallRecordBytes", Min: 32},
	{Name: "kv.unsavedBytesMax", Min: 64 << 10},
	{Name: "kv/bolt.backgroundBytesMin", Min: 1, Type: "int64"},
	{Name: "kv/bolt.batchBytes", Min: 128},
	{Name: "kv/bolt.bytesMax", Min: 256},
	{Name: "kv/bolt.changesMax", Min: 8},
	{Name: "kv/bolt.dirtyBytesMax", Min: 16 << 10},
	{Name: "kv/bolt.spansMin", Min: 2, Type: "int64"},
	{Name: "kvserver/internal/httpapi.largeBytes", Min: 4},
	{Name: "kvserver/internal/httpapi.txnsMax", Min: 1, Refuses: true},
	{Name: "kvserver/internal/httpapi.writeBytes", Min: 16},
	{Name: "kvserver/internal/redisapi.batchCallsMax", Min: 2},
	{Name: "kvserver/internal/redisapi.briefSourceBytes", Min: 16},
	{Name: "kvserver/internal/redisapi.budgetBytes", Min: 4 << 10, Type: "int64", Refuses: true},
	{Name: "kvserver/internal/redisapi.cacheBytesMax", Min: 1},
	{Name: "kvserver/internal/redisapi.commandTimeout", Min: int64(200 * ms), Refuses: true},
	{Name: "kvserver/internal/redisapi.crowdMembers", Min: 1},
	{Name: "kvserver/internal/redisapi.flushBytes", Min: 16},
	{Name: "kvserver/internal/redisapi.groupBytesMax", Min: 128},
	{Name: "kvserver/internal/redisapi.pipelinedScriptsMax", Min: 1},
	{Name: "kvserver/internal/redisapi.queueBytesMax", Min: 1 << 10, Refuses: true},
	{Name: "kvserver/internal/redisapi.replyBytesMax", Min: 128, Refuses: true},
	{Name: "kvserver/internal/redisapi.roundReplyBytes", Min: 16},
	{Name: "kvserver/internal/redisapi.roundScriptsMax", Min: 1},
	{Name: "kvserver/internal/redisapi.smallListingBytes", Min: 16},
	{Name: "kvserver/internal/redisapi.unreadBytesMax", Min: 256, Refuses: true},
	{Name: ChangesLimit, Min: 4 << 10, Feeds: true},
	{Name: "kvserver/internal/store.batchedReplyBytesMax", Min: 16},
	{Name: "kvserver/internal/store.batchesBytesMax", Min: 32 << 10, Type: "int64", Refuses: true},
	{Name: "kvserver/internal/store.scanMax", Min: 1},
	{Name: "kvserver/internal/store.txnBytesMax", Min: 192, Refuses: true},

	// Waits and periods that would otherwise outlast a run.
	{Name: "server.fetchLogInterval", Min: int64(100 * ms)},
	{Name: "server.historyPause", Min: int64(500 * ms)},
	{Name: "server.refusalsForgottenAfter", Min: int64(4 * time.Second)},
	{Name: "server/internal/backpressure.pauseMemory", Min: int64(200 * ms)},
	{Name: "server/internal/fitness.hangMin", Min: int64(time.Second)},
	{Name: "server/internal/fitness.yieldInterval", Min: int64(2 * time.Second)},
	{Name: "server/internal/fitness.yieldPauseMax", Min: int64(4 * time.Second)},
	{Name: "server/internal/fitness.yieldPauseMin", Min: int64(time.Second)},
	{Name: "server/internal/logspace.dataKeptFor", Min: int64(200 * ms)},
	{Name: "server/internal/patience.decayTicks", Min: 1, Type: "uint32", Delays: true},
	{Name: "server/internal/shortage.fullPauseMin", Min: int64(time.Second), Delays: true},
	{Name: "server/internal/shortage.pauseMax", Min: int64(2 * time.Second)},
	{Name: "server/internal/shortage.pauseMin", Min: int64(300 * ms), Delays: true},
	{Name: "server/internal/shortage.smallPauseMax", Min: int64(2 * time.Second), Delays: true},
	{Name: "server/internal/transport.driftWindow", Min: int64(4 * time.Second)},
	{Name: "server/internal/trunk.idleMax", Min: int64(2 * time.Second)},
	{Name: "internal/host/failover.streamSilenceMax", Min: int64(6 * time.Second)},
	{Name: "kvserver/internal/httpapi.txnIdle", Min: int64(100 * ms)},
	{Name: "client.stallTime", Min: int64(20 * ms)},
	{Name: "client.fullPause", Min: int64(200 * ms)},
	{Name: "kv/bolt.retryTime", Min: int64(200 * ms)},
	{Name: "service/internal/worker.pauseMax", Min: int64(500 * ms)},

	{Name: "wal.compressMin", Min: 64},
	{Name: "wal.markEvery", Min: 64 << 10, Type: "int64"},
	{Name: "server/internal/pacing.pieceBytes", Min: 64},
	{Name: "kv/bolt.writeBackBytesMin", Min: 1, Type: "int64"},
}

// movedPackages has the directories of the packages that have moved since their limits were named.
var movedPackages = map[string]string{
	"internal/host/failover":  "internal/servicekit/failover",
	"internal/host/node":      "internal/servicekit/node",
	"internal/host/node/web":  "internal/servicekit/node/web",
	"internal/hosting":        "internal/host/serverenv",
	"internal/journal":        "internal/host/journal",
	"internal/logqueue":       "internal/host/logqueue",
	"server/internal/trunk":   "server/multiraft/internal/trunk",
	"service/internal/worker": "internal/servicekit/worker",
}

// Constant returns the directory of the package that declares the limit's constant, and the constant's name.
func (l Limit) Constant() (dir, name string) {
	dir, name, _ = strings.Cut(l.Name, ".")
	return cmp.Or(movedPackages[dir], dir), name
}

// drawLimits lowers half of the limits in most plans. Lowering all would keep runs from the paths below the thresholds.
func (p *Plan) drawLimits(r *rand.Rand) {
	p.Limits = p.refusingLimits()
	if r.IntN(4) == 0 {
		return
	}

	if p.Limits == nil {
		p.Limits = map[string]int64{}
	}
	for _, l := range Limits {
		if l.Delays || p.isAbout(l) {
			p.Limits[l.Name] = l.Min
		} else if !l.Refuses && r.IntN(2) == 0 {
			p.Limits[l.Name] = l.Min + r.Int64N(2)*r.Int64N(3*l.Min+1)
		}
	}
}

// isAbout reports whether a limit decides what one of the plan's steps meets.
func (p *Plan) isAbout(l Limit) bool {
	return slices.ContainsFunc(p.Steps, func(s Step) bool { return slices.Contains(RowOf(s.Kind).Limits, l.Name) })
}

func (p *Plan) refusingLimits() map[string]int64 {
	if !p.Dense || !p.Tight {
		return nil
	}

	lowered := map[string]int64{}
	for _, l := range Limits {
		if l.Refuses {
			lowered[l.Name] = l.Min
		}
	}
	return lowered
}

// Lowered returns the value of a limit in this plan, or zero for the product's own.
func (p *Plan) Lowered(l Limit) int64 {
	if (l.Refuses && (!p.Dense || !p.Tight)) || (l.Feeds && p.Has(StallParty)) || p.Limits[l.Name] <= 0 {
		return 0
	}
	return max(p.Limits[l.Name], l.Min)
}

// Lowers reports whether the plan lowers the limit with a name.
func (p *Plan) Lowers(name string) bool {
	return slices.ContainsFunc(Limits, func(l Limit) bool { return l.Name == name && p.Lowered(l) != 0 })
}

// fewerLimits returns subsets of the plan's limits: none, and each half.
func (p *Plan) fewerLimits() (subsets []map[string]int64) {
	names := slices.Sorted(maps.Keys(p.Limits))
	if len(names) > 0 {
		subsets = append(subsets, nil)
	}
	if len(names) < 2 {
		return subsets
	}

	for half := range slices.Chunk(names, (len(names)+1)/2) {
		subset := map[string]int64{}
		for _, name := range half {
			subset[name] = p.Limits[name]
		}
		subsets = append(subsets, subset)
	}
	return subsets
}
