package replica

import "io"

// StateMachine is the application state that a cluster replicates, like hashicorp/raft's FSM. The host owns it. The
// replica calls it only from Task.Run, one task at a time and in order. The interface uses no types from this module,
// so an implementation need not import it.
//
// A state machine must be deterministic: its behaviour may depend only on its state and its arguments. It must not use
// a clock, random numbers, map iteration order, or anything else that can differ between replicas.
//
// By default, the state machine is empty at startup, and the first task restores it from the latest snapshot. One that
// has its own disk can resume from there instead; see Persistent.
//
// A host can also resume any state machine by setting only Options.Applied. The code that runs the tasks must then store
// that EntryID atomically with the changes made by Task.Run, though it need not sync them. The EntryID is that of the
// last of Task.Entries after a TaskApply, and that of Task.Snapshot after a TaskRestore. Every snapshot then has data,
// and the state machine is restored if it is behind the latest one, or if it has applied entries that a power loss
// removed from the log. It then applies some entries again, and repeats any external side effects.
type StateMachine interface {
	// Apply executes the command in the entry at index. Indexes increase but may have gaps, because not every entry is
	// a command. time is the entry's timestamp (log time) in ticks. It never decreases, and it is the only clock that
	// the state machine may use.
	//
	// Apply returns its reply in any slice, even a part of the state or of command. The replica copies it before the next
	// call, and never modifies it. To avoid an allocation, append to reply, which is empty. Apply must not retain that
	// buffer, or what it has appended to it, because the next call reuses it.
	//
	// Apply may retain command, but must never modify it. However, a command shares its memory with the others that
	// arrived with it, and retaining any part of it keeps them all alive. Clone the bytes that you keep for long.
	Apply(index, time uint64, command, reply []byte) []byte

	// Query answers a read-only query, and returns its reply as Apply does. It must not change the state or
	// retain query.
	Query(query, reply []byte) []byte

	// Snapshot returns a point-in-time view of the state. It blocks Apply, so it should be cheap, for example a
	// copy-on-write clone. The expensive work belongs in WriteTo, which may run later, in another goroutine and
	// concurrently with Apply, and must write the same bytes on every call. If the result also implements io.Closer, it
	// is closed, from any goroutine, once it has been written or is no longer needed, unless the host stops first.
	//
	// If a write fails, the snapshot fails, whatever WriteTo returns. The count that WriteTo returns is ignored, and it
	// must have flushed its buffers by then.
	Snapshot() io.WriterTo

	// Restore replaces the state with a snapshot. r yields exactly the bytes that the snapshot's WriteTo wrote. If r is
	// empty, Restore must reset the state machine to its initial state; that happens only if Options.Applied
	// is set without Options.Persistent. After an error the state is unusable, and the replica halts. An error from r counts
	// as such, whatever Restore returns.
	Restore(r io.Reader) error

	// Digest returns a hash of the whole state. It must be equal on replicas whose states are equal, and should differ
	// if they differ in any way. The simulator calls it after every command. Servers compare it about once a second, and a
	// replica refuses requests if it differs and no majority agrees with it. So a wrong Digest stops a correct cluster:
	//
	//   - It must depend only on the state, and be the same in every process and after Restore. Use no seed that a process
	//     draws, as hash/maphash does, no addresses, and no map iteration order.
	//   - Builds that run in one cluster must compute it alike. To change it, support a new cluster version (see Versioned),
	//     or keep server.Config.CompareInterval negative until every replica has the new build.
	//   - It blocks Apply. For a large state, return a hash that Apply updates, such as the sum of the hashes of all records.
	//
	// A state machine without a digest returns zero. A server reports it as not compared.
	Digest() uint64
}

// Timed is a StateMachine whose state changes as time passes, such as a store whose keys expire. A state machine sees
// log time advance only through commands, so nothing would expire in an idle cluster. The leader of a Timed state
// machine therefore proposes a command itself when something is due.
//
// While something is scheduled, the leader also records its log time now and then, in entries that Apply does not get. A
// deadline therefore does not start again when replicas restart, although log time pauses while no replica is running.
type Timed interface {
	StateMachine

	// Due returns the log time of the next time-driven change, and a command that triggers it. The command is nil if
	// nothing is scheduled. The leader proposes the command at that time, unless another command with the same or a
	// later timestamp has been applied first, and discards its reply.
	//
	// The replica copies the command. Applying it must advance the next due time or leave nothing scheduled,
	// because the leader keeps proposing while the returned time is in the past. Due is called after each task that
	// changes the state.
	Due() (time uint64, command []byte)
}

// Fallible is a StateMachine that can fail, such as one that keeps its state on disk. On a failure the replica halts
// with HaltStateMachine before any client receives a reply from the failed task. A restart rebuilds the state from the
// latest snapshot and the log. It also counts as a failure if a snapshot's WriteTo returns an error that the storage
// did not cause.
type Fallible interface {
	StateMachine

	// Err returns the error that made the state unusable, or nil. It is called after each task, and the task's results
	// are discarded unless it returns nil. The other methods may still be called between a failure and that check;
	// their results do not matter.
	Err() error
}

// Failure returns sm.Err() if sm is Fallible, and nil otherwise. A host that queries the state machine directly should
// call it afterwards.
func Failure(sm StateMachine) error {
	if f, ok := sm.(Fallible); ok {
		return f.Err()
	}
	return nil
}
