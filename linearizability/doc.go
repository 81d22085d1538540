// Package linearizability checks whether a history of client operations is linearizable: whether a single copy of the
// state machine could have given the same answers by executing one operation at a time, each at some instant between
// its call and its return (Herlihy and Wing, 1990).
//
// Record the operations in a [History], and check it against a [Model] with a [Checker]. [KV] is the model of package
// kv, and [Register] models a single key of any store. There are two checks:
//
//   - [Checker.Points] is for histories of any size in which the log index of each operation is known, as it is in the
//     simulator. The indexes give one order of all operations, and Points checks that this order agrees with real time
//     and with the model. It takes linear time, and Ok is a proof.
//   - [Checker.Whole] is for small histories. It ignores the indexes and searches all orders.
//
// [Checker.Excerpt], [Checker.Contradiction] and [Checker.Picture] explain a violation.
//
// The search is done by porcupine, which only this package imports. There is no wall-clock timeout: the cost of a check
// is bounded in model steps, so the verdict is the same on every machine.
package linearizability
