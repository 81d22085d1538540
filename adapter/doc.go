// Package adapter is the root of a module that runs and tests state machines written for other Raft libraries. It is a
// module of its own, so that seaworthy does not depend on those libraries.
//
//   - hashicorp runs a raft.FSM of github.com/hashicorp/raft on package server, and hashicorp/fsmtest tests it.
//   - dragonboat runs an IStateMachine of github.com/lni/dragonboat/v4, and dragonboat/smtest tests it.
package adapter
