// Package kv is the replicated state machine that comes with the project: an ordered map from
// keys to values, with versions, transactions and client sessions.
//
//	command.go      the commands of clients, their bounds and their encoding
//	reply.go        the replies and their encoding
//	text.go         keys and values in JSON; transactionjson.go has whole transactions
//	codec.go        the parts that both encodings share
//	machine.go      Machine: Apply, one function per kind of command
//	records.go      the keys in order, in a btree or in an engine
//	engine.go       Engine: another place for the keys than memory; kvtest checks one, bolt is one
//	transaction.go  conditions, reads and writes, all or nothing
//	query.go        reads, through the log and without it
//	deadline.go     keys that expire
//	observe.go      what each command changes, for those who want to hear of it
//	changes.go      the latest of these changes, kept in memory
//	bucket.go       keys that come and go together
//	session.go      answering retries instead of applying them again; expiry and eviction
//	removals.go     recently removed keys, for conditions on absent keys
//	version.go      cluster versions; a new history after a restore or a recovery
//	digest.go       one number for the whole state
//	snapshot.go     the state as a stream of bytes, and back
//
// The machine is a pure function of the log. It knows no time but the log time that comes with
// each entry, draws no random numbers, and gives the same replies, digest and snapshot bytes on
// every replica that applied the same entries, whether it started empty or from a snapshot.
//
// # Revision and version
//
// The store has a revision, which starts at 0 and grows by one with each command that changes
// at least one key. A key's version is the revision of its last change; all keys changed by one
// command get the same version. Version 0 means that the key does not exist. So two different
// states of a key never have the same version, even if the key was deleted in between.
//
// # Deadlines
//
// A key may have a deadline, in log time. When that is reached the key does not exist any more: a
// command with that log time, or a query after it, finds version 0. Time alone makes no revision.
//
// # Sessions
//
// A client that wants to retry safely registers a session, and gives each command the session
// and a serial number that grows. For each session the machine keeps the last serial and its
// reply (dissertation §6.3).
package kv
