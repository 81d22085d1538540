// Package named runs a replica of package server under a name, as hashicorp/raft does with a ServerID. It chooses the
// cluster ID and the replica IDs, so a name can return after it was removed or its disk was wiped.
//
// Call [Start] in each process, with the same [Config.ClusterName] and [Config.Founders]. The nodes find each other through
// [Config.Join] or [Config.Discover]. For each request, get the server and its state machine from [Node.Replica].
// docs/migrating/coming-from-hashicorp-raft.md has a complete program.
//
// # Founding
//
// The first of the Founders founds the cluster once all the others have answered that they have none. A founder that does
// not answer delays that, and [Node.Await] and the log name it. Every other node only joins. The settings can stay as they
// are afterwards: no second cluster is founded while any founder still has its directory. List three founders.
//
// # Returning
//
// A name that returns gets a new replica, with a new ID, an empty state machine and a directory of its own. That replica
// is a learner until it has caught up. The node gives up its old replica only when its cluster has committed the removal.
// It deletes the old directory once the new replica votes, or earlier if that replica needs the disk space.
//
//   - A wiped node returns by itself, even without Join: the leader looks for it at its address.
//   - A removed node returns when it is added or started again. While it keeps running, it stays out.
//   - A node that restarts at another address keeps its replica.
//   - If a majority of the voters is wiped, all nodes wait for [Rescue], and the survivors log the ID that it needs.
//
// Every member becomes a voter. Do not change the membership through the server. The addresses that the server reports also
// hold the names, so use [Node.Members], [Node.Leader] and [Node.Status] instead.
//
// # Security
//
// Nodes use the listener and the dialer of their replicas. With TLS, a node's certificate must name the host of its
// address, as it must for Raft. Any node that can connect can join, and can take the name of a member that is down.
// ClusterName prevents accidents, and is not a secret.
package named
