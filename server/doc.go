// Package server runs a replica of any state machine in a process, with a write-ahead log on disk, TCP connections to
// its peers, and a clock.
//
// Start starts a replica. Submit replicates a command from any replica, Propose only at the leader, and Read answers
// queries. Change and Transfer administer the cluster; Backup, Restore and Rescue deal with disasters.
//
// One goroutine, the loop, owns the replica. It never waits for a disk, a peer or the state machine: in each turn it
// takes everything in its inbox, steps the replica, and hands the resulting work to other goroutines. The busier a
// replica is, the more commands share an fsync and a network write.
//
// # Bounds
//
//	proposals           core.Limits.UnappliedBytes in the inbox, and as much in the replica; then ErrBusy
//	forwarded requests  core.Limits.UnappliedBytes in flight; then ErrBusy
//	forwarded answers   64 MiB for each follower; then ErrUnknown
//	inbound messages    32 MiB; then connections are not read
//	outbound messages   16 MiB and one turn's messages for each peer; then messages are dropped
//	handshakes          256 inbound at a time, each for at most 5 s and 17 KiB
package server
