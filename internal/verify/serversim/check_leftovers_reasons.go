package serversim

import (
	"reflect"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// remembered has the types whose values say when or where something has last happened. They stay set afterwards.
var remembered = map[reflect.Type]bool{
	reflect.TypeFor[time.Duration](): true,
	reflect.TypeFor[core.Index]():    true,
	reflect.TypeFor[core.Term]():     true,
}

// leftoverReasons says why fields may be set in a calm replica, and not in a restarted one. A type stands for all its fields.
var leftoverReasons = []struct{ why, fields string }{
	{"they count from the start", `server.Measures server.auditor.applied server.batcher.proposedAt
		server.comparison.restores server.overlapPace.tripUntil server.proposalQueue.added server.queueState.passed
		server.repairer.lastAttempt backpressure.Totals transport.Conn.generation transport.Link.lost transport.Link.renewals
		transport.Transport.generation transport.forwardCalls.last transport.forwardWindow.left`},
	{"they describe the start", `server.founding server.handshaker.founders datadir.Dir.isNew datadir.Dir.restoring
		datadir.placement.moved fitness.catchUp`},
	{"the operator sets them", "server.Server.config server.addressBook.given"},
	{"they are memory that awaits its reuse", "server.inbox.commands server.inbox.queries"},
	{"they are measurements", `server.batcher.crowded server.leaderTime.reading backpressure.Meter backpressure.batch
		backpressure.Window backpressure.sample backpressure.slowRun server.proposalQueue.lead server.succession.delayed
		logspace.memory.excess transport.forwardWindow.began transport.forwardWindow.answered
		fitness.Contest fitness.Load fitness.Period logspace.disk logspace.history logspace.measurement
		logspace.Decision.CompactsAll transport.Link.bulkUntil transport.Transport.drifting`},
	{"they are what peers have said, which stays useful", `server.addressBook.announced server.addressBook.reported
		server.versions.heard datadir.Dir.heard datadir.Identity.Founders transport.Link.boot transport.Link.process
		server.health.leaderCommit`},
	{"they hold for the rest of a term", "server.upgrade.proposed patience.Estimator.draw shortage.Resends.unfit"},
	{"they wait for periodic work that is rarer than the looks", `server.freshness.wanted server.lags.peers
		server.refusals.active server.scrub.cursor fitness.stopwatch logspace.Decision.Snapshot transport.Conn.silent`},
	{"a leader keeps a follower's request for an election timeout", "server.repairer.repairing server.repairRequest"},
	{"they point to values that the calm checks in the status", "server.published.outpaced server.published.unfit"},
	{"the calm checks the patience itself, and an idle replica keeps a fraction of a tick", "patience.Estimator.overloadLeft"},
	{"they describe the latest snapshot or its transfer", `logspace.Snapshot shortage.Gate.least shortage.Gate.size
		shortage.Gate.starved transport.sentChunks`},
	{"they are results of comparisons, which restarted replicas may not have made yet", `server.published.compared
		verdict.standing`},
	{"a subscriber may leave its events unread", "server.observer"},
	{"it has a meaning only during a quarantine", "verdict.Judge.restored"},
	{"a link to a learner that never starts keeps them", "transport.Link.refused transport.Link.wake"},
	{"they name the connection that was last used, which may be closed", `transport.Link.accepted
		transport.chunkQueue.over transport.sentClock.over`},
	{"they hold while a snapshot is due", "logspace.Decision.PacesSave pacing.Pacer"},
	{"a frame may be on its way", "transport.Conn.unframed"},
}

var mayBeLeft = func() map[string]bool {
	fields := map[string]bool{}
	for _, reason := range leftoverReasons {
		for field := range strings.FieldsSeq(reason.fields) {
			fields[field] = true
		}
	}
	return fields
}()
