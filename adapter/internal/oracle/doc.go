// Package oracle checks the contracts that fsmtest and smtest assume against real nodes of hashicorp/raft and dragonboat.
//
// The same state machines run on those nodes and in the tester. TestCalls compares the sequences of calls that they
// record, and TestVerdicts what becomes of their mistakes. Whatever only the real library does must be listed in the
// manual, under "What is not found".
//
// This is a module of its own, because the nodes need far more dependencies than the adapter. .ci/nightly oracle runs it.
package oracle
