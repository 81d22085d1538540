// Package adapter is the root of a module that runs and tests state machines written for other Raft libraries. It is a
// module of its own, so that seaworthy does not depend on those libraries.
//
//   - hashicorp runs a raft.FSM of github.com/hashicorp/raft on package server, and hashicorp/fsmtest tests it.
//   - dragonboat runs an IStateMachine of github.com/lni/dragonboat/v4, and dragonboat/smtest tests it.
package adapter

// To change the module's requirements
//
// go.mod requires the oldest versions of the dependencies that work, and today.mod requires the current ones. Only the second
// includes dragonboat, so test with go test -modfile=today.mod work. make adapter tests both, and make installed installs
// every module for users from a scratch repository.
//
// Users get the version of the library that those files name, and a test demands at least the latest release. If the adapter
// needs something newer, merge that change first, and then run .ci/raise-adapter.
