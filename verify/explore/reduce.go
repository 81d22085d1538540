package explore

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// The reductions. Each leaves the reachable combinations of replica states and histories as they are, up to renaming,
// and therefore every violation too. TestReductionsReachTheSameStates compares each with the plain search.

// Plain turns reductions off.
type Plain struct {
	NoEchoes   bool
	NoStale    bool
	NoSymmetry bool
	NoTimers   bool // tell replicas apart by core.Raft.Hash instead of CanonicalHash
}

// reduce classifies a step.
//
// Echoes. Delivering a message often changes nothing at its receiver, and only sends a response. The search takes all
// such steps at once, as part of the step that makes them possible. This is sound because a message need never be
// delivered: a state can do everything that the same state with fewer messages can do. And it adds nothing, because the
// echoes are real steps. A step that violates a property is never an echo.
//
// Stale messages. A replica's durable term never decreases. Once that is later than a message's term, the Stale Message
// Rule says that the message will never again have an effect, except that a request is answered with the receiver's
// term. The search forgets such a response, and replaces such a request with one fixed stale request of its kind and
// link. It also forgets a response to a role that its receiver has given up for the term. Both rest on the core's
// behaviour, which is the thing being checked. A message is therefore dropped only after it has been delivered in the
// state that drops it, without an effect or a violation, and some scopes keep all messages (Scope.KeepStale).
func (r *runner) reduce(from *replica, in input, st step) effect {
	if st.to != from || st.violation != nil || len(st.claims) > 0 || (in.kind() != inputDeliver && len(st.sent) > 0) {
		return effectOf(effectStep, r.keep(st))
	}
	if in.kind() == inputDeliver && !r.plain.NoStale && !r.scope.KeepStale {
		m := r.message(uint16(in))
		if obsolete(m, from.node) {
			request, ok := staleRequest(m)
			if !ok && len(st.sent) == 0 {
				return effectOf(effectDead, 0)
			}
			if number, deliverable := r.internMessage(&request); ok && deliverable && int(number) != in.argument() {
				return effectOf(effectMerged, uint32(number))
			}
		}
	}
	switch {
	case len(st.sent) == 0:
		return effectOf(effectNone, 0)
	case r.plain.NoEchoes:
		return effectOf(effectStep, r.keep(st))
	case len(st.sent) == 1:
		return effectOf(effectEcho, uint32(st.sent[0]))
	}
	return effectOf(effectEchoes, r.keep(st))
}

// obsolete reports whether m can never again change its receiver.
func obsolete(m *core.Message, receiver *model.Node) bool {
	durable, st := receiver.Disk.HardState.Term, receiver.Raft.SoftState()
	if model.Stale(m, durable) {
		return true
	}
	if m.Term != durable || m.Term != st.Term {
		return false
	}
	// A replica becomes a candidate only in a new term, and a leader only as a candidate.
	switch m.Kind {
	case core.KindRequestVoteResponse:
		return !m.RequestVoteResponse.Pre && st.Role != core.RoleCandidate
	case core.KindAppendEntriesResponse, core.KindInstallSnapshotResponse:
		return st.Role != core.RoleCandidate && st.Role != core.RoleLeader
	}
	return false
}

// staleRequest returns the request that stands for m and for all stale requests of its kind on its link. It is of the
// first term in which such a request can be sent. It returns false if m is not a request that is answered.
func staleRequest(m *core.Message) (core.Message, bool) {
	r := core.Message{Kind: m.Kind, Cluster: m.Cluster, From: m.From, To: m.To, Boot: 1, Term: 1}
	switch {
	case m.Kind == core.KindRequestVote && m.RequestVote.Pre:
		r.Term, r.RequestVote = 0, core.RequestVote{Pre: true, For: 1, Round: 1}
	case m.Kind == core.KindRequestVote:
		r.RequestVote.For = 1
	case m.Kind == core.KindAppendEntries:
	case m.Kind == core.KindInstallSnapshot:
		r.InstallSnapshot = &core.InstallSnapshot{Snapshot: core.Snapshot{EntryID: core.EntryID{Term: 1, Index: 1},
			Configuration: m.InstallSnapshot.Snapshot.Configuration}}
		r.InstallSnapshot.Snapshot.Configuration.EntryID = core.EntryID{}
	default:
		return *m, false
	}
	return r, true
}

// symmetricMax is how many replicas take part in renamings, of which there are up to its factorial.
const symmetricMax = 5

// symmetries returns a hasher for each renaming of the replicas that leaves the scope as it is.
//
// Symmetry. A state's fingerprint is the least of its fingerprints under these renamings, so the search visits one
// state of each class. This is sound if renaming a state renames its successors. The core compares ids only for
// equality, with two exceptions: it picks the lowest id among equally good successors, and a configuration entry
// carries ids into the digests. Scopes in which either can happen are searched without symmetry, as are those in which
// time passes, because each replica has a different election timeout. The search keeps the states themselves, not
// renamed ones, so a counterexample is a real path.
//
// Timers. Unless time passes, replica states are distinguished by core.Raft.CanonicalHash, which records of a timer only
// whether it has expired. That is sound because no input then advances a timer, except to its end.
func (s *space) symmetries() []model.Hasher {
	hasher := func(to []core.ReplicaID) model.Hasher {
		return model.Hasher{Ticks: s.timed || s.plain.NoTimers, Restarts: s.scope.Bounds[Restarts]+s.scope.Bounds[Corruptions] > 0,
			Corruptions: s.scope.Bounds[Corruptions] > 0,
			Rename: func(id core.ReplicaID) core.ReplicaID {
				if i := s.place(id); i >= 0 {
					return to[i]
				}
				return id
			}}
	}
	all := []model.Hasher{hasher(s.ids)}
	if s.plain.NoSymmetry || all[0].Ticks || s.ordersIDs() {
		return all
	}
	start := func(h *model.Hasher) (sum uint64) {
		for _, n := range s.start.Nodes() {
			sum += h.Node(n)
			if s.scope.campaigns(n.ID()) {
				sum += model.Mix(0, uint64(h.Rename(n.ID())))
			}
		}
		for _, m := range s.start.Flight() {
			sum += h.Message(&m)
		}
		return sum
	}
	want := start(&all[0])
	permute(slices.Clone(s.ids), min(len(s.ids), symmetricMax), func(to []core.ReplicaID) {
		if h := hasher(slices.Clone(to)); !slices.Equal(to, s.ids) && start(&h) == want {
			all = append(all, h)
		}
	})
	return all
}

// ordersIDs reports whether something in the scope may treat replicas differently because of their ids.
func (s *space) ordersIDs() bool {
	return s.scope.Bounds[Changes]+s.scope.Bounds[Resignations] > 0 || s.start.HasCuts() ||
		slices.ContainsFunc(s.start.Nodes(), func(n *model.Node) bool {
			if n.Raft == nil {
				return true
			}
			st := n.Raft.SoftState()
			return st.Configuration.Index > 0 || st.Successor != 0 || n.Raft.Status().Persisted < n.Raft.Status().Last.Index
		})
}

// permute calls f with every order of the first n ids.
func permute(ids []core.ReplicaID, n int, f func([]core.ReplicaID)) {
	if n <= 1 {
		f(ids)
		return
	}
	for i := range n {
		ids[i], ids[n-1] = ids[n-1], ids[i]
		permute(ids, n-1, f)
		ids[i], ids[n-1] = ids[n-1], ids[i]
	}
}
