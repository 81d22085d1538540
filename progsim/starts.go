package progsim

import "time"

// A start can take long to fail. A node finds the lock file that a kill has left, waits 30 seconds for it, and returns an
// error, while its peers keep the service up. All checks pass during those 30 seconds, and the node never serves again.
// Watching every machine for that long would multiply the cost of a run. So the run watches only those whose earlier
// boots give a reason for doubt.

// settleTime is how long a machine must have run to count as recovered. It may need that time to add its checks.
const settleTime = 2 * time.Second

// startRecord is what a machine's earlier boots tell about its start.
type startRecord struct {
	// listened means that one has listened on a port, and registered that one has called Repeat or OnShutdown.
	listened, registered bool
	// failedAfter is the longest life of those that have ended by themselves without a disk error, since the last one
	// that has outlived all doubt.
	failedAfter time.Duration
}

// recordStart adds a boot that is about to end to its machine's record.
func (b *boot) recordStart() {
	b.earlier.listened = b.earlier.listened || b.hasPort()
	b.earlier.registered = b.earlier.registered || b.hasRegistered()
}

// recordFailure adds a boot that has ended by itself to its machine's record. A disk error explains such an end.
func (b *boot) recordFailure() {
	if b.lastDiskError == "" {
		b.earlier.failedAfter = max(b.earlier.failedAfter, time.Since(b.began))
	}
}

func (b *boot) hasPort() bool { return b.process.Host.HasListened() || b.process.UsesUDP() }

func (b *boot) hasRegistered() bool { return b.workloads > 0 || len(b.stops) > 0 }

// mayStillFail reports whether the process is too young to rule out that its start fails.
func (b *boot) mayStillFail() bool {
	longest := b.world.patience() / 2
	var wait time.Duration
	switch {
	case b.lags():
		wait = longest
	case b.earlier.failedAfter > 0:
		wait = min(2*b.earlier.failedAfter, longest) // the timeout may be random
	default:
		return false
	}
	return time.Since(b.began) < settleTime+wait
}

// latestFailure returns a line to append to the evidence against a machine whose starts fail, or "".
func (m *machine) latestFailure() string {
	if len(m.failures) == 0 {
		return ""
	}
	return "\nbefore that, " + m.lastFailure
}

// lags reports whether the main function has yet to get as far as in an earlier boot. That alone is no violation, since
// a standby may listen only once it is elected.
func (b *boot) lags() bool {
	lacksListener := b.earlier.listened && !b.hasPort()
	lacksCalls := b.earlier.registered && !b.hasRegistered()
	return !b.returned && (lacksListener || lacksCalls)
}

// staysOffline reports whether a server's main function has not got as far as using the network, as if it retried a
// lock without a limit. A standby would at least have connected to its peers.
func (b *boot) staysOffline() bool {
	// A node may listen only until it is configured, and then work locally. If this boot has added checks, those decide. A
	// start that blocks after adding a check of something else therefore goes unnoticed.
	if len(b.checks) > 0 {
		return false
	}
	return !b.returned && b.earlier.listened && !b.hasPort() && !b.connected
}
