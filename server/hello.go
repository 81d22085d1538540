package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wal"
)

// A connection begins with the dialer's hello. The acceptor answers in the same format, with a welcome or a refusal.
// Frames (wire/frame.go) follow: messages, pings and echoes.
//
//	 0       8         9      10       11         12     16        24     32   40     48        56     72         76
//	┌───────┬─────────┬──────┬────────┬──────────┬──────┬─────────┬──────┬────┬──────┬─────────┬──────┬──────────┬────────┐
//	│ magic │ version │ kind │ reason │ protocol │ zero │ cluster │ from │ to │ boot │ process │ life │ founders │ crc32c │
//	└───────┴─────────┴──────┴────────┴──────────┴──────┴─────────┴──────┴────┴──────┴─────────┴──────┴──────────┴────────┘
//
// version is the version of this layout. protocol is the highest protocol that the sender speaks, and a connection uses
// the lower of the two. Builds of protocol 1 send zero there, and ignore the byte. life is the sender's directory ID.
const (
	helloBytes   = 80
	helloMagic   = "seaworth"
	helloVersion = 1

	// protocolIntroduced adds introductions and forwarding.
	protocolIntroduced = 2
	// protocolClock adds the leader's clock.
	protocolClock = 3
	// protocolCompare adds the digests of states, and repairs.
	protocolCompare = 4
	protocolLatest  = protocolCompare
)

type helloKind uint8

const (
	helloAsk helloKind = iota + 1
	helloWelcome
	helloRefusal
)

type hello struct {
	version uint8
	kind    helloKind
	reason  refusal
	cluster core.ClusterID
	from    core.ReplicaID
	to      core.ReplicaID // zero when refusing an unidentified peer
	boot    core.Boot
	process uint64 // random, drawn at each start
	life    wal.Life
	// founders is a checksum of the founding members' IDs, or zero if the replica joined later.
	founders uint32
	protocol uint8
}

// foundersOf returns hello.founders.
func foundersOf(c *core.Configuration) uint32 {
	if len(c.Voters) == 0 {
		return 0
	}
	var b []byte
	for _, id := range c.Voters {
		b = binary.LittleEndian.AppendUint64(b, uint64(id))
	}
	return crc32.Checksum(b, castagnoli) | 1
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (h *hello) encode() []byte {
	le := binary.LittleEndian
	b := append(make([]byte, 0, helloBytes), helloMagic...)
	b = append(b, h.version, byte(h.kind), byte(h.reason), h.protocol, 0, 0, 0, 0)
	for _, v := range [...]uint64{uint64(h.cluster), uint64(h.from), uint64(h.to), uint64(h.boot), h.process} {
		b = le.AppendUint64(b, v)
	}
	b = append(b, h.life[:]...)
	b = le.AppendUint32(b, h.founders)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// errNoHello means that the other side is not a replica.
var errNoHello = errors.New("no hello in the handshake: is this the peer address of a replica?")

func decodeHello(b []byte) (h hello, err error) {
	le := binary.LittleEndian
	if len(b) != helloBytes || string(b[:8]) != helloMagic || le.Uint32(b[76:]) != crc32.Checksum(b[:76], castagnoli) {
		return hello{}, errNoHello
	}
	v := func(at int) uint64 { return le.Uint64(b[at:]) }
	h = hello{version: b[8], kind: helloKind(b[9]), reason: refusal(b[10]), protocol: b[11], cluster: core.ClusterID(v(16)),
		from: core.ReplicaID(v(24)), to: core.ReplicaID(v(32)), boot: core.Boot(v(40)), process: v(48)}
	copy(h.life[:], b[56:])
	h.founders = le.Uint32(b[72:])
	return h, nil
}

// Caller reads the start of the handshake from an inbound peer connection. It returns the ID of the replica that
// dialed, and the bytes that it has read. It is meant for proxies between replicas, which must pass those bytes on.
func Caller(r io.Reader) (id core.ReplicaID, bytes []byte, err error) {
	bytes = make([]byte, helloBytes)
	if _, err := io.ReadFull(r, bytes); err != nil {
		return 0, nil, err
	}
	h, err := decodeHello(bytes)
	return h.from, bytes, err
}

func readHello(r io.Reader) (hello, error) {
	var b [helloBytes]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return hello{}, err
	}
	return decodeHello(b[:])
}

// refusal is the reason why a handshake was refused.
type refusal uint8

const (
	refusedVersion refusal = iota + 1
	refusedCluster
	refusedTo
	refusedSelf
	refusedLife
	refusedProcess
	refusedRemoved
	refusedIdentity // the identity file could not be written
	refusedMany
	refusedCertificate
	refusedFounders
)

// HelloError reports a refused handshake between this replica and a peer, for example because they belong to different
// clusters.
type HelloError struct {
	Peer   core.ReplicaID
	What   string // the cause and the remedy
	Theirs bool   // set if the peer refused this replica, unset if this replica refused the peer
}

func (e *HelloError) Error() string {
	if e.Theirs {
		return fmt.Sprintf("replica %d refuses this one: %s", e.Peer, e.What)
	}
	return fmt.Sprintf("replica %d is refused: %s", e.Peer, e.What)
}

// explain describes why refuser has refused the other replica.
func (r refusal) explain(refuser, refused *hello) string {
	switch r {
	case refusedVersion:
		return fmt.Sprintf("the build of replica %d is too old for this cluster; upgrade it", refused.from)
	case refusedCluster:
		return fmt.Sprintf("it belongs to cluster %016x, and replica %d to cluster %016x; "+
			"check the addresses and the cluster names", uint64(refused.cluster), refuser.from, uint64(refuser.cluster))
	case refusedTo:
		return fmt.Sprintf("it dialed replica %d, but reached replica %d; check the addresses", refused.to, refuser.from)
	case refusedSelf:
		return fmt.Sprintf("both are replica %d; give each replica its own id", refuser.from)
	case refusedLife:
		return fmt.Sprintf("replica %d ran before with another data directory, and has forgotten its votes; "+
			"remove it from the cluster, and add a new one under a new id", refused.from)
	case refusedProcess:
		return fmt.Sprintf("another process runs as replica %d, perhaps on a copy of the data directory; "+
			"stop one of them", refused.from)
	case refusedRemoved:
		return fmt.Sprintf("replica %d was removed from the cluster; add a new one under a new id", refused.from)
	case refusedCertificate:
		return fmt.Sprintf("its certificate does not name the address that replica %d has as a member; "+
			"issue one that does", refused.from)
	case refusedFounders:
		return fmt.Sprintf("it and replica %d were founded with different members, so they are two clusters; "+
			"keep one of them, and join the other's replicas to it with empty directories", refuser.from)
	case refusedMany:
		return fmt.Sprintf("replica %d has been contacted by too many replicas that are not members", refuser.from)
	case refusedIdentity:
		return fmt.Sprintf("replica %d cannot write to its data directory", refuser.from)
	}
	return fmt.Sprintf("reason %d, which is unknown to this build", r)
}
