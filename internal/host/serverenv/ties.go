package serverenv

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
)

// When a host fails, hundreds of groups hold elections. In some of them two replicas time out together, grant each other's
// pre-votes and split the vote, which costs another timeout. So a replica that has granted a pre-vote ignores the answers to its
// own for half a timeout, unless it has asked first and has the lower ID. To Raft that is a loss of messages. It happens once per
// term, so a replica that cannot win delays the others only once.

// tie is owned by the replica's loop.
type tie struct {
	asked, yielded core.Term // the latest terms of its own pre-vote, and of one to which it has yielded
	at             time.Time
}

func (t *tie) noteSent(m *core.Message) {
	switch v := &m.RequestVoteResponse; {
	case m.Kind == core.KindRequestVote && m.RequestVote.Pre:
		t.asked = m.RequestVote.For
	case m.Kind == core.KindRequestVoteResponse && v.Pre && v.Granted && v.For > t.yielded && (v.For != t.asked || m.To < m.From):
		t.yielded, t.at = v.For, time.Now()
	}
}

// Yields reports whether m grants a pre-vote that the replica must ignore. timeout is the election timeout.
func (s *Seat) Yields(m *core.Message, timeout func() time.Duration) bool {
	v := &m.RequestVoteResponse
	return s != nil && m.Kind == core.KindRequestVoteResponse && v.Pre && v.Granted && v.For == s.tie.yielded &&
		time.Since(s.tie.at) < timeout()/2
}
