// Package catalog records which groups and hosts of package multiraft exist. Every host has a copy. Facts only move one
// way, so copies merge in any order, and a copy that was lost or rolled back is merely behind. The package does no I/O.
//
// For each name, the catalog lists the incarnations: each group that was founded or restored, with its own cluster ID. For
// each incarnation, it records the latest committed membership and whether a call has removed it. For each host it has the
// address, and says whether it was drained.
//
// Package rules computes what follows from these facts. Its results are never stored or spread.
//
// A catalog begins empty, and each host adds what it learns from its own replicas. Hosts exchange changes when they
// connect, after a change, and every two seconds. That includes hosts without replicas, so a reinstalled host learns what
// it has forgotten. docs/internals/design.md says why the catalog is not a Raft group.
//
// # A host is its directory
//
// Addresses are reused, so they identify nothing. Each host announces the ID of its directory with its address, and each
// replica announces its home, the directory that holds it. Replicas dial their peers through those two facts, which a host
// keeps current even while its replicas cannot start. The address in a membership counts only for a member whose home is
// unknown, as on a host that has been dead since v0.5.0. A Rescue voids the homes, because the rescued group may use a
// replica ID again. Move and Drain resolve an address to IDs once.
//
// Nothing links a wiped host to its earlier directory, except the address. A rebuild that finds nothing to rebuild there
// therefore waits for every silent host that may be the earlier one: any that has a voter, and shares no group with the
// host.
//
// If a host fails while it creates a replica, the leader creates the same replica on the next host at that address. Only
// one of the two can join the group. That one becomes the home, and the other, which has never had a term, is set aside.
package catalog
