// Package rules decides which groups are founded, which replicas stop, and which files expire. Each decision is a pure
// function of recorded facts: those of a catalog, and those in a replica's record.
//
// A replica stops, or its files expire, only because of a call that named its incarnation. Every other conflict is
// contested: both sides keep running until an operator decides. No result of this package is written to the catalog,
// except as the target of a call.
//
// # The ID of a founded group
//
// docs/internals/design.md argues that a name is founded only once. A founded group's cluster ID is a hash of its name,
// its founders' addresses and the IDs of their directories. Concurrent and interrupted calls thus arrive at one group,
// while wiped founders arrive at another. Founders that were all rolled back cannot be told from those of an
// interrupted call, and arrive at the same ID again. So each founder also draws a random number for its replica, which
// accompanies every report of a membership. Two numbers for one founder prove a second founding. The catalog's
// membership may then belong to either group, and retires no replica. Timestamps cannot serve for this, because
// concurrent calls record different times for one group.
//
// A founder that was down during the founding creates its replica when it finds the group in the catalog, and needs no
// leader for that. An empty replica must never take the ID of one that has voted, so the catalog records the ID of each
// founder's directory. If the directory has that ID and no record of the group, it has never held the replica, unless it
// was rolled back. A wiped directory has a different ID, so its host waits for the leader.
//
// # Orders and contests
//
// RemoveGroup and ReplaceGroup name an incarnation by its ID. Remove names that of the caller's replica, or else the only
// one. Replace names all that the caller knows, and the one in the backup's header. A change of membership names a replica.
// The hosts never rank two incarnations, because neither age nor origin tells which one the clients use: a later restore
// may be a rehearsal, and a host's catalog may be out of date. Silence does not tell either. Both keep their claims, and
// the name is contested.
//
// A host cannot tell a repeated call by name from a new one. Remove therefore records the rivals that it has spared, and
// only a host with a replica of the survivor can name that in a later Remove. A group that ReplaceGroup has restored
// records a hash of the old ID and the backup, by which the call recognizes its own repetition.
//
// A Rescue (a forced recovery) splits one incarnation into a rescued side and an abandoned side. The abandoned side may
// keep running, and add members with any ID. So the catalog records the index at which the rescued log continues. A replica
// is fenced (stopped, with its files kept) if its own membership is older than that index, and the rescued membership does
// not place that replica on this host. Both sides have the same cluster ID, so the end of the rescued group proves nothing
// about the other side. A replica that is fenced by a rescue, or that shares its cluster ID with a second founding, is
// therefore marked as forked, and its files never expire.
//
// A replica of a removed or replaced group expires only if that group is known to have had no quorum left. The proof is
// that a majority of its voters, counted by replica ID, have given up their replicas. Each voter's home records the
// removal, and answers with the last voters that its replica knew, even if a restored group has taken the name. A majority
// thus reveals any later membership, which needs a majority too. The record of a replica that has not run since its host
// started may lag behind its log, so such a replica counts only if all voters do. The proof also records the latest rescue
// that its caller knew of, and becomes void if a later rescue is discovered.
//
// # What may be deleted
//
// A replica is obsolete if its incarnation was removed, or if a committed membership has retired its ID. Even then its host
// only moves it aside, since the operator may have been wrong. The host first writes that intention into the group's
// record, and clears it afterwards. A directory that appears later is thus not mistaken for an interrupted removal, and is
// left alone.
//
// A quorum of copied or rolled-back hosts can fork a group. No recorded fact shows that, so the hosts do not promise to
// report it. A retired replica first tries a read, unless its own log shows an ordinary move. If that succeeds, its files
// are kept as forked.
//
// TestAllHistories checks the rules on a model in which a group has one member at a time. It enumerates every history of
// calls, wipes, rollbacks and copies, with gossip in any order: at full size, up to five such events on two hosts, four on
// three, and three on four. The model has no Rescue.
package rules
