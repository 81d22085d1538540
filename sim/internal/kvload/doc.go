// Package kvload implements the simulator's default workload: the store of package kv, and clients that use all of it.
//
// Besides ordinary operations, the clients send edge cases, run scripts that reach the store's size limits, share a
// bucket, and give keys a time to live. One more client reads through a watch. The linearizability model judges all
// their answers; session expiry and the contents of watches are checked here.
package kvload
