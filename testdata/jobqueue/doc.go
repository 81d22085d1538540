// Package jobqueue is a replicated, durable job queue with leases. It measures progsim: a model wrote the program and
// its twenty bugs before it read anything about the simulator. It uses only the standard library.
//
// Three brokers elect a primary for an epoch. The primary logs each change and answers once a backup has logged it too.
// A backup that has missed a change receives a snapshot. A broker stops at the first disk error and is started again.
//
// The queue makes these guarantees under message delay and loss, partitions, crashes, power loss, disk errors and
// wrong wall clocks:
//
//  1. Durability: an acknowledged job or completion is never lost, and a worker receives the payload that was enqueued.
//  2. No duplicates: one call of Enqueue creates at most one job, and returns the ID of that job.
//  3. Exclusive leases: after a successful Claim, no other Claim returns the job until Lease has passed since the first
//     one was called.
//  4. Fencing: no two claims of a job have the same token, only one of them completes it, and a completed job is not
//     handed out again.
//  5. Fresh reads: List reflects every call that returned before it began.
//  6. Recovery: when the faults end, every broker starts without repair and answers, and every job can be completed.
package jobqueue
