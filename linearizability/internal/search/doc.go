// Package search proposes a linearization of a register's history, or a few answers that contradict each other. Its
// caller confirms either proposal independently, so a mistake here can cost a verdict but cannot falsify one.
//
// The search is depth first, and visits the returns in order. It lets operations take effect only when the next return
// forces it to, because every linearization can be delayed into that form (Lowe's just-in-time linearization). It
// remembers its dead ends. The problem is NP-complete, and these rules keep the usual cases nearly linear. Each is
// stated with its argument at the function that applies it:
//
//	index.mergeUnseen        values that no operation compares with are one value
//	index.boundSoleSources   the only source of a value took effect before the value was first seen
//	index.addToPool          equal timed-out operations are a counter
//	walk.observe             a read that fits takes effect at once
//	walk.canSkip             a write can hide just before another write
//	walk.markWanted          an operation takes effect early only if an operation in flight wants it
//	walk.offer               of equal operations, only the first to return is tried
//	walk.wastes              a move that served no answer must lead to one
//	walk.flush               a write without later readers precedes the next write
//	walk.starves             a value must not be lost while it is needed and cannot be written again
//
// Counterexamples come from a linear scan for stale values (scan.go), and from windows of doubling size around the
// return at which the search stalls (window.go).
package search
