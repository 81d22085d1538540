package named

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
)

// A connection between nodes carries one of three exchanges:
//
//	any node ── ask ──► any node ── answer ──►
//	                    joiner ──── join ────► member ── answer ──►
//	member ─ invite ──► joiner ──── join ────► member ── answer ──►
//
// A member grants an ID only in its answer to a join, and only after its own change has added that ID. An ID therefore
// reaches at most one node, once. If the answer is lost, the ID never runs, and the next join replaces it. The IDs of the
// initial voters are the exception: each is reserved for one directory, and can be granted again; see founding.go.
//
// A message is a header and that many bytes of JSON. Numbers are little-endian, and the checksum covers the JSON.
//
//	 0       8         9        13       17
//	┌───────┬─────────┬────────┬────────┬──────┐
//	│ magic │ version │ length │ crc32c │ JSON │
//	└───────┴─────────┴────────┴────────┴──────┘
const (
	magic           = "seanamed" // as long as the magic of a replica's hello
	protocolVersion = 1
	headerBytes     = 17
	messageBytesMax = 8 << 10

	// exchangeTimeout bounds an exchange, and askTimeout one that needs no quorum.
	exchangeTimeout = 10 * time.Second
	askTimeout      = 2 * time.Second
)

type kind string

const (
	kindAsk    kind = "ask"
	kindInvite kind = "invite"
	kindJoin   kind = "join"
	kindAnswer kind = "answer"
)

// A message describes its sender.
type message struct {
	Kind    kind           `json:"kind"`
	Name    string         `json:"name"`
	Address string         `json:"address"`
	Cluster core.ClusterID `json:"cluster,omitempty"`
	ID      core.ReplicaID `json:"id,omitempty"`
	Process uint64         `json:"process"`           // random, drawn at each Start
	Attempt uint64         `json:"attempt,omitempty"` // random, and not zero while the sender awaits the answer to a join
	Serves  bool           `json:"serves,omitempty"`  // Node.Replica succeeds
	Founder bool           `json:"founder,omitempty"` // the sender is a sole founder
	Imports bool           `json:"imports,omitempty"` // Config.Import is set

	ClusterName    string `json:"cluster_name,omitempty"`
	FoundersHash   uint32 `json:"founders,omitempty"`        // zero unless the sender is one of its Config.Founders
	Token          uint64 `json:"token,omitempty"`           // see record
	Migrating      bool   `json:"migrating,omitempty"`       // the sender is a founder, and has data of hashicorp/raft
	AdmitsFounders bool   `json:"admits_founders,omitempty"` // see running
	Recalls        string `json:"recalls,omitempty"`         // in a leader's invitation, the member that it expects at this address

	// The other fields are set only in answers.
	Removed   bool           `json:"removed,omitempty"` // the asker's cluster has committed the removal of its replica
	Granted   core.ReplicaID `json:"granted,omitempty"` // the joiner's new replica; zero if its present one is a member
	Error     string         `json:"error,omitempty"`
	Refused   bool           `json:"refused,omitempty"` // the error is a refusal
	NameTaken bool           `json:"name_taken,omitempty"`

	NoLeader     bool      `json:"no_leader,omitempty"`     // the error is for lack of a leader
	Founding     *founding `json:"founding,omitempty"`      // set if Granted is one of the initial voters
	FirstFounder string    `json:"first_founder,omitempty"` // the peer address at which the sender has last met that node
	Member       string    `json:"member,omitempty"`        // the one at which it has last met a node with a cluster
	Awaits       string    `json:"awaits,omitempty"`        // the names that delay the sender's founding, separated by spaces
}

// A refusal is an error that a retry will not cure.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

var errNoLeader = errors.New("has no leader")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func encode(m *message) []byte {
	text, _ := json.Marshal(m) // its types cannot fail
	b := append([]byte(magic), protocolVersion)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(text)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(text, castagnoli))
	return append(b, text...)
}

func decode(r io.Reader) (*message, error) {
	var header [headerBytes]byte
	_, err := io.ReadFull(r, header[:])
	if err != nil {
		return nil, fmt.Errorf("named: no message; is this the peer address of a node? %w", err)
	}
	length := binary.LittleEndian.Uint32(header[9:])
	switch {
	case string(header[:8]) != magic:
		return nil, refuse("named: this is not the peer address of a node")
	case header[8] != protocolVersion:
		return nil, refuse("named: a message has version %d, and this build speaks %d", header[8], protocolVersion)
	case length > messageBytesMax:
		return nil, refuse("named: a message has %d bytes, but may have only %d", length, messageBytesMax)
	}

	text := make([]byte, length)
	_, err = io.ReadFull(r, text)
	if err != nil {
		return nil, err
	}
	m := new(message)
	if crc32.Checksum(text, castagnoli) != binary.LittleEndian.Uint32(header[13:]) || json.Unmarshal(text, m) != nil {
		return nil, errors.New("named: a message is corrupt")
	}
	return m, checkName(m.Name)
}

func send(c net.Conn, m *message) error {
	_, err := c.Write(encode(m))
	return err
}

// receive returns the next message from an authenticated sender, or the error that it carries.
func receive(c net.Conn) (*message, error) {
	m, err := decode(c)
	switch {
	case err != nil:
		return nil, err
	case !certified(c, m.Address):
		return nil, refuse("named: the certificate of %q does not name its address %q; issue one that does", m.Name, m.Address)
	case m.NameTaken:
		return nil, refuse("%w; %q says %q", ErrNameTaken, m.Name, m.Error)
	case m.Refused:
		return nil, refuse("named: %q refuses: %q", m.Name, m.Error)
	case m.NoLeader:
		return nil, fmt.Errorf("named: the cluster of %q %w", m.Name, errNoLeader)
	case m.Error != "":
		return nil, fmt.Errorf("named: %q says %q", m.Name, m.Error)
	}
	return m, nil
}

// call sends m, and returns the response, which must be of the given kind.
func call(c net.Conn, m *message, response kind) (*message, error) {
	err := send(c, m)
	if err != nil {
		return nil, err
	}
	m, err = receive(c)
	if err == nil && m.Kind != response {
		return nil, fmt.Errorf("named: %q has sent %q instead of %q", m.Name, m.Kind, response)
	}
	return m, err
}

type tlsConn interface{ ConnectionState() tls.ConnectionState }

// certified applies the rule of package server: if a peer shows a certificate, it must name the host of the peer's address.
func certified(c net.Conn, address string) bool {
	secure, ok := c.(tlsConn)
	if !ok {
		return true
	}
	shown := secure.ConnectionState().PeerCertificates
	host, _, err := net.SplitHostPort(peerAddress(address))
	return err != nil || len(shown) == 0 || shown[0].VerifyHostname(host) == nil
}

// call is like the function call, but also refuses a response from another deployment.
func (n *Node[M]) call(c net.Conn, m *message, response kind) (*message, error) {
	m, err := call(c, m, response)
	if err != nil {
		return nil, err
	}
	return m, n.checkClusterName(m)
}

// checkClusterName refuses a sender with another ClusterName, unless it already belongs to this node's cluster.
func (n *Node[M]) checkClusterName(sender *message) error {
	if sender.ClusterName == n.config.ClusterName {
		return nil
	}
	if sender.Cluster != 0 && sender.Cluster == n.describe(kindAsk).Cluster {
		return nil
	}
	return refuse("named: %q at %q has the ClusterName %q, but %q at %q has %q", sender.Name, peerAddress(sender.Address),
		sender.ClusterName, n.config.Name, peerAddress(n.config.Server.Address), n.config.ClusterName)
}

// describe returns a message of the given kind from this node.
func (n *Node[M]) describe(k kind) *message {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := &message{
		Kind:         k,
		Name:         n.config.Name,
		Address:      n.config.Server.Address,
		Cluster:      n.record.Cluster,
		ID:           n.record.ID,
		Process:      n.process,
		Attempt:      n.attempt,
		Founder:      n.config.soleFounder,
		Imports:      n.config.Import != nil,
		ClusterName:  n.config.ClusterName,
		FoundersHash: n.config.foundersHash(),
		Token:        n.record.Token,
		Migrating:    n.migrating,
	}
	if r := n.current; r != nil {
		m.Serves = r.serves.Load()
		m.AdmitsFounders = r.admitsFounders.Load()
	}
	return m
}

// answer returns an answer that carries err, which may be nil.
func (n *Node[M]) answer(err error) *message {
	m := n.describe(kindAnswer)
	if err != nil {
		m.Error = fmt.Sprintf("%.500s", err)
		m.Refused = isRefusal(err)
		m.NameTaken = errors.Is(err, ErrNameTaken)
		m.NoLeader = errors.Is(err, server.ErrNotLeader) && !errors.Is(err, ErrNotMember)
	}
	return m
}

// exchange calls f with a connection to address, which is closed when f returns, ctx is done or the time is up.
func (n *Node[M]) exchange(ctx context.Context, address string, limit time.Duration, f func(context.Context, net.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	c, err := n.config.dial(ctx, peerAddress(address))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = c.Close() })
	return f(ctx, c)
}

// ask returns the description of the node at address.
func (n *Node[M]) ask(ctx context.Context, address string) (answer *message, err error) {
	err = n.exchange(ctx, address, askTimeout, func(_ context.Context, c net.Conn) error {
		answer, err = n.call(c, n.describe(kindAsk), kindAnswer)
		return err
	})
	return answer, err
}
