// Package named runs a replica of package server under a name, as hashicorp/raft does with a ServerID. It chooses the
// cluster ID and the replica IDs, so a name can return after it was removed or its disk was wiped.
//
// Call [Start] in each process. One node has [Config.Bootstrap]. The others have the addresses of members in
// [Config.Join], or wait until a member calls [Node.Add]. For each request, get the server and its state machine from
// [Node.Replica]. docs/migrating/coming-from-hashicorp-raft.md has a complete program.
//
// # Returning
//
// A name that returns gets a new replica, with a new ID, an empty state machine and a directory of its own. That replica
// is a learner until it has caught up. The node gives up its old replica only when its cluster has committed the removal,
// and deletes the old directory once the new replica votes.
//
//   - A wiped node returns by itself, even without Join: the leader looks for it at its address.
//   - A removed node returns when it is added or started again. While it keeps running, it stays out.
//   - A node that restarts at another address keeps its replica.
//
// Every member becomes a voter. Do not change the membership through the server. The addresses that the server reports also
// hold the names, so use [Node.Members] and [Node.Leader] instead.
//
// # Security
//
// Nodes use the listener and the dialer of their replicas. With TLS, a node's certificate must name the host of its
// address, as it must for Raft. Any node that can connect can join, and can take the name of a member that is down.
package named
