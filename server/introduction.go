package server

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/buildinfo"
	"github.com/seaworthy-raft/seaworthy/server/internal/datadir"
)

// introduction is what replicas of protocol 2 exchange after their hellos. Unknown fields are ignored, so later builds
// can add some. Its encoding is u32(length), u32(crc32c) and that many bytes of JSON.
type introduction struct {
	Build string `json:"build"`
	// Supported is the highest cluster version that the sender's state machine supports, and Required the lowest that
	// its peers must support. See replica.Versioned.
	Supported uint32 `json:"supported"`
	Required  uint32 `json:"required"`
	// Empty is set while the sender has neither a term nor an entry.
	Empty bool `json:"empty,omitempty"`
	// Lives are the directory IDs (wal.Life) that the sender knows for the members and for the receiver.
	Lives map[core.ReplicaID]string `json:"lives,omitempty"`
	// Recovery is the latest one that the sender has made, or has learned of from a peer.
	Recovery datadir.Recovery `json:"recovery,omitzero"`
	// Tick is Config.Tick, from protocol 3 on.
	Tick time.Duration `json:"tick_ns,omitempty"`
	// Moves are the new peer addresses of members, including the sender, that the sender's membership lacks.
	Moves map[core.ReplicaID]string `json:"moves,omitempty"`
	// Leader is the leader that the sender knows, if any, and LeaderAt its peer address in the sender's membership.
	Leader   core.ReplicaID `json:"leader,omitempty"`
	LeaderAt string         `json:"leader_at,omitempty"`
}

// legacyIntroduction stands in for a peer of protocol 1, which sends none.
var legacyIntroduction = introduction{Supported: 1, Required: 1}

const introductionBytesMax = 16 << 10

var errIntroduction = errors.New("malformed introduction")

// introduced reports whether introductions follow these hellos.
func introduced(a, b *hello) bool {
	return min(a.protocol, b.protocol) >= protocolIntroduced && a.cluster == b.cluster &&
		a.version == helloVersion && b.version == helloVersion
}

func (s *Server) introduction(to core.ReplicaID) *introduction {
	members := s.membership.Load()
	identity := s.dir.Identity()
	lives := maps.Clone(identity.Met)
	maps.DeleteFunc(lives, func(id core.ReplicaID, _ string) bool { return id != to && !members.has(id) })
	leader := s.leadership.Load().leader
	return &introduction{Build: buildinfo.Version(), Supported: s.versions.supported, Required: s.versions.required.Load(),
		Empty: s.empty.Load(), Lives: lives, Recovery: identity.Recovery, Tick: s.config.Tick,
		Moves: s.addresses.moves(s.config.ID), Leader: leader, LeaderAt: peerAddress(members.latest.Member(leader).Address)}
}

// conflict returns why replicas with these introductions cannot work together, or "".
func (ours *introduction) conflict(theirs *introduction) string {
	switch {
	case theirs.Supported < ours.Required:
		return fmt.Sprintf("the cluster needs version %d, and its build supports only %d; upgrade it",
			ours.Required, theirs.Supported)
	case ours.Supported < theirs.Required:
		return fmt.Sprintf("the cluster needs version %d, and this build supports only %d; upgrade this replica",
			theirs.Required, ours.Supported)
	case theirs.Tick != 0 && theirs.Tick != ours.Tick:
		return fmt.Sprintf("its tick is %v, and this replica's is %v; timeouts and times to live need the same tick everywhere",
			theirs.Tick, ours.Tick)
	}
	return ""
}

func (i *introduction) encode() []byte {
	text, _ := json.Marshal(i) // its types cannot fail
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(text)))
	return append(binary.LittleEndian.AppendUint32(b, crc32.Checksum(text, castagnoli)), text...)
}

func readIntroduction(r io.Reader) (i introduction, err error) {
	var head [8]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return i, err
	}
	n := binary.LittleEndian.Uint32(head[:])
	if n > introductionBytesMax {
		return i, errIntroduction
	}
	text := make([]byte, n)
	if _, err := io.ReadFull(r, text); err != nil {
		return i, err
	}
	if crc32.Checksum(text, castagnoli) != binary.LittleEndian.Uint32(head[4:]) || json.Unmarshal(text, &i) != nil {
		return introduction{}, errIntroduction
	}
	return i, nil
}
