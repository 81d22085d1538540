package replica

import "github.com/seaworthy-raft/seaworthy/core"

// Host connects a Replica to the network, the disk, the state machine and the clients. The host delivers ticks,
// messages, requests and completions by calling the Replica's methods, and the Replica requests work by calling the
// Host's.
//
// The Replica calls the Host from inside its own methods and is not reentrant. A Host that can finish some work
// immediately must queue the result and report it after the Replica's method has returned.
type Host interface {
	// Send sends m to replica m.To. m is valid only during the call, so encode it before returning. A snapshot chunk
	// already contains its data, unless Options.HostReadsChunks is set.
	// Delivery is best effort: the host may drop messages.
	Send(m *core.Message)

	// Submit queues a write for Storage.Append and a later Storage.Sync. It must not block. The host must append writes
	// in the order of submission. Any number may be outstanding, and one Sync may cover many of them (group commit);
	// report it with Replica.Completed. The host owns w until a completion covers its Seq.
	Submit(w *Write)

	// Apply queues a task for the state machine. The host may run tasks at any time, but must run them one at a time
	// and in order. For each task it calls Task.Run with its state machine and then Replica.Applied, each exactly once.
	// The host owns t until it calls Applied.
	//
	// A TaskSave is exempt from the order. It does not touch the state machine and may take a long time, so it may run
	// concurrently with other tasks and be reported at any point.
	Apply(t *Task)

	// Answer delivers the outcome of the proposal, read or other request identified by a.Tag. Each request is answered
	// exactly once, unless the process exits first. a and a.Reply are valid only during the call.
	Answer(a *Answer)

	// Members reports a new set of peers and their addresses. c is the latest configuration in the log, whether
	// committed or not. The host may retain c but must not modify it. Members is called only for changes; get the
	// configuration at startup from Replica.Core.
	//
	// A joining replica receives its first messages before it knows the sender's address, so the host must reply over
	// the incoming connection. It must do the same for a peer that is no longer reachable at its address: the peer may
	// have moved, and a lagging replica learns the new address only if it can reply.
	Members(c *core.Configuration)

	// Event reports an event that should be logged for the operator.
	Event(e core.Event)

	// SaveFailed reports that a local snapshot could not be saved. The replica keeps running, and tries again after
	// retryTicks. The delay doubles with each failure, up to 64 minimum election timeouts. Until a save succeeds, the
	// log grows in memory and on disk, so the operator needs to free disk space. To retry sooner, the host may call
	// Replica.RequestSnapshot once the current call into the Replica has returned.
	SaveFailed(err error, retryTicks uint64)
}

// AnswerKind classifies the outcome of a request.
type AnswerKind uint8

const (
	// AnswerApplied means that the request succeeded. Reply holds the result.
	AnswerApplied AnswerKind = iota + 1
	// AnswerRefused means that the request had no effect and never will, so it is safe to retry. Reason gives the
	// cause. After RefusedNotLeader, RefusedNoLeader or RefusedLeadershipLost, retry on another replica: Leader, if it
	// is known.
	AnswerRefused
	// AnswerUnknown means that the proposal was appended to the log, but this replica lost leadership or halted before
	// it learned the outcome. The proposal may still be applied, at most once. Reads never have this outcome.
	//
	// A former leader still answers the proposals that it knows to be committed, once it has applied them. After a leadership
	// transfer, it waits up to ten election timeouts for its successor to commit the others.
	AnswerUnknown
)

var answerNames = [...]string{"none", "applied", "refused", "unknown"}

func (k AnswerKind) String() string {
	if int(k) < len(answerNames) {
		return answerNames[k]
	}
	return "invalid"
}

// Answer is the outcome of a proposal, a read, a membership change or a leadership request.
type Answer struct {
	Tag  uint64
	Kind AnswerKind
	// Read reports that Tag identifies a read or a barrier.
	Read bool
	// Index is set if Kind is AnswerApplied, except for leadership requests. For a proposal or a membership change, it
	// is the index of the entry. For a read, it is the last index that the state machine had applied.
	Index core.Index
	Reply []byte
	// Reason is set for a refusal. Leader is set for a refusal, an unknown outcome and a leadership request, and is
	// zero if no leader is known.
	Reason core.RefusalReason
	Leader core.ReplicaID
}
