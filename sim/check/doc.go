// Package check verifies a Raft cluster while it runs: the state of its replicas after every event, every message that
// they send, and every answer that they give. The Property variables list what it verifies.
//
// It sees the cluster only through a [View], and knows nothing of networks, clients, seeds or virtual time, so it can
// check any cluster that reports what happens. Package sim does that for you. To check a cluster of your own, create a
// [Checker] with [New], and call its methods as things happen to a replica:
//
//	a process starts         OnLost (if its disk has lost data), OnRestart, OnKept
//	just before an input     OnReceive, OnPropose, OnRead, OnCompleted, OnRequest, OnResign, OnTakeSnapshot
//	the replica's output     OnSend, OnSubmit, OnTask, OnAnswer, OnAnswered, OnResigned, OnTransferred,
//	                         OnMembers, OnEvent, OnSaveFailed, OnError
//	just after an input      OnLease, OnRequested
//	disk and state machine   OnSnapshotFailed, OnApply, OnInstall
//	the end of each event    AfterEvent
//	a process ends           OnCrash or OnPowerLoss
//	the end of the run       AtEnd
//
// The package also defines liveness: [MayStall] says when a cluster is excused from making progress, and [Pace] and
// [Recovery] how soon a healed one must recover. A [Mark] counts a situation that a test campaign should reach.
package check
