// Package explore is a model checker for the production core. It visits every state that a small cluster of real
// core.Raft values can reach within a Scope, breadth-first, and package model checks every step. README.md
// is the manual.
//
// A state is the replicas with their disks, the history that the properties need, the budgets that are left, and the
// set of all messages that have been sent. Any message of the set may be delivered at any time, any number of times, or
// never. That covers loss, duplication and reordering, and the set only grows.
//
// A cluster has far more states than its replicas have. The search therefore numbers each distinct replica state and
// message, and runs the core once for each replica state and input (space.go). Visiting a state is then a matter of
// table look-ups (expand.go). reduce.go has the reductions, each with the argument for its soundness.
package explore
