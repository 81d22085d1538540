package serversim

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// A stranger is a program at a replica's peer port that is no member: a port scanner, a misdirected client, or a broken
// build. It must be turned away, and have no effect. It writes the peer protocol by itself, from the description in
// server/internal/transport and server/handshaker.go.
type stranger struct {
	*rand.Rand
	id, to  core.ReplicaID
	cluster core.ClusterID
}

// StrangerIDMin is above the ID of every member.
const StrangerIDMin core.ReplicaID = 1000

// A visit is what a stranger sends on one connection.
type visit struct {
	what  string
	bytes []byte
	// unwelcome is set if the replica must not accept the hello, and incomplete if it may wait for more bytes.
	unwelcome, incomplete bool
	// original is the member whose earlier start the visit imitates, or nil.
	original *Node
}

// Positions in a hello, and their values.
const (
	helloVersionAt, helloKindAt, helloProtocolAt            = 8, 9, 11
	helloClusterAt, helloFromAt, helloToAt, helloFoundersAt = 16, 24, 32, 72
	helloAsk, helloWelcome, helloBytes                      = 1, 2, 80
)

const helloBootAt, helloMagic = 40, "seaworth"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func withChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// hello returns a valid hello, with the changes that edit makes.
func (s *stranger) hello(edit func(b []byte)) []byte {
	b := make([]byte, helloBytes-4)
	copy(b, helloMagic)
	b[helloVersionAt], b[helloKindAt], b[helloProtocolAt] = 1, helloAsk, 7
	for i, v := range []uint64{uint64(s.cluster), uint64(s.id), uint64(s.to), 1, 1, 1} { // and boot, process and life
		binary.LittleEndian.PutUint64(b[helloClusterAt+8*i:], v)
	}
	edit(b)
	return withChecksum(b)
}

// plainIntroduction is acceptable to any replica, and makes no claim about it.
const plainIntroduction = `{"supported":1000,"required":1,"empty":true,"revision":{"supported":1000}}`

func introduction(text string) []byte {
	b := binary.LittleEndian.AppendUint32(nil, uint32(len(text)))
	return append(binary.LittleEndian.AppendUint32(b, crc32.Checksum([]byte(text), castagnoli)), text...)
}

func (s *stranger) noise(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(s.Uint32())
	}
	return b
}

// visits returns one visit of each kind.
func (s *stranger) visits() []visit {
	valid, intro := s.hello(func([]byte) {}), introduction(plainIntroduction)
	join := func(parts ...[]byte) []byte { return bytes.Join(parts, nil) }
	wrong := func(what string, edit func([]byte)) visit {
		return visit{what: "a hello " + what, bytes: join(s.hello(edit), intro), unwelcome: true}
	}
	introduced := func(what string, b []byte) visit { return visit{what: what, bytes: join(valid, b)} }
	admitted := func(what string, b []byte) visit { return visit{what: what, bytes: join(valid, intro, b)} }
	framed := func(what string, payload ...byte) visit { return admitted(what, wire.AppendFrame(nil, payload)) }
	sealed := func(what string, payload ...byte) visit { return framed(what, withChecksum(payload)...) }
	message := func(from, to core.ReplicaID) []byte { // it would depose the leader
		return wire.AppendMessage(nil, &core.Message{Kind: core.KindAppendEntries, Cluster: s.cluster, From: from, To: to, Boot: 1,
			Term: 1 << 20, AppendEntries: core.AppendEntries{Sent: 1}})
	}
	flipped := func(b []byte) []byte {
		b = bytes.Clone(b)
		b[s.IntN(len(b))] ^= 1 << s.IntN(8)
		return b
	}
	cutShort := func(v visit) visit {
		v.bytes, v.incomplete = v.bytes[:len(v.bytes)-1-s.IntN(8)], true
		return v
	}
	tooLong := binary.LittleEndian.AppendUint32(nil, wire.MessageBytesMax+1)
	return []visit{
		{what: "noise", bytes: s.noise(helloBytes + s.IntN(200)), unwelcome: true},
		{what: "a damaged hello", bytes: join(flipped(valid), intro), unwelcome: true},
		cutShort(visit{what: "part of a hello", bytes: valid, unwelcome: true}),
		wrong("of another version", func(b []byte) { b[helloVersionAt] = 2 }),
		wrong("of another cluster", func(b []byte) { b[helloClusterAt+5] ^= 1 }),
		wrong("for another replica", func(b []byte) { b[helloToAt+5] ^= 1 }),
		wrong("with the replica's own ID", func(b []byte) { copy(b[helloFromAt:helloToAt], b[helloToAt:]) }),
		{what: "other founders, and noise", bytes: join(s.hello(func(b []byte) { b[helloFoundersAt] = 1 }), intro, s.noise(8))},
		{what: "protocol 1, and noise", bytes: join(s.hello(func(b []byte) { b[helloProtocolAt] = 0 }), s.noise(8))},
		cutShort(introduced("part of an introduction", intro)),
		introduced("an introduction of impossible length", bytes.Repeat([]byte{0xff}, 8)),
		introduced("a damaged introduction", join(intro[:4], flipped(intro[4:]))),
		introduced("an introduction that is no JSON", introduction("{")),
		introduced("a build that is too old", introduction(`{"supported":0,"required":0,"empty":true}`)),
		introduced("a build that is too new", introduction(`{"supported":1000,"required":1000,"empty":true}`)),
		introduced("another tick", introduction(`{"supported":1000,"required":1,"empty":true,"tick_ns":7}`)),
		admitted("noise instead of a frame", s.noise(8)),
		admitted("a frame of impossible length", withChecksum(tooLong)),
		cutShort(framed("part of a frame", message(s.id, s.to)...)),
		framed("an empty frame"),
		framed("a damaged message", flipped(message(s.id, s.to))...),
		framed("a message in a member's name", message(s.to%3+1, s.to)...),
		framed("a message for another replica", message(s.id, s.to+1)...),
		framed("a refusal", 0xf2, byte(200+s.IntN(50))),
		framed("a control frame without a checksum", append([]byte{byte(0xf3 + s.IntN(6))}, s.noise(20)...)...),
		sealed("a control frame without fields", byte(0xf3+s.IntN(6))),
		sealed("a command without a term", 0xf3, 1, 0, 0, 'x'),
		sealed("a request of an unknown kind", 0xf3, 1, 1, byte(7+s.IntN(6))),
		sealed("a change with a truncated address", 0xf3, 1, 1, 1, 0, 0, 0, 1, 1, 0, 9, 100, 'x'),
		sealed("a transfer with more bytes", 0xf3, 1, 1, 2, 0, 0),
		sealed("an answer without an outcome", 0xf4, 1, 0, 0, 0, 0, 0),
	}
}

// ghosts returns the visits of processes that have been members: one that was removed, and one that runs on an old copy
// of a member's data directory.
func (s *stranger) ghosts(n *Node) (visits []visit) {
	w := n.cluster.world
	add := func(what string, original *Node, edit func([]byte)) {
		sent := append(s.hello(edit), introduction(plainIntroduction)...)
		visits = append(visits, visit{what: what, bytes: sent, unwelcome: true, original: original})
	}
	for _, other := range n.cluster.Members() {
		var seen []byte
		w.locked(func() { seen = w.hellos[other.Slot] })
		if seen != nil && other != n && binary.LittleEndian.Uint64(seen[helloFromAt:]) == uint64(other.id) {
			add(fmt.Sprint("the hello of an earlier start of ", other), other, func(b []byte) {
				copy(b, seen)
				binary.LittleEndian.PutUint64(b[helloToAt:], uint64(n.id))
				// No real process has boot 0, so it stands in only while the member is in its first start.
				binary.LittleEndian.PutUint64(b[helloBootAt:], min(1, binary.LittleEndian.Uint64(seen[helloBootAt:])-1))
			})
		}
	}

	ctx, cancel := context.WithTimeout(w.Context(), 100*time.Millisecond)
	defer cancel()
	st, err := n.status(ctx)
	for id := core.ReplicaID(1); err == nil && id < 10; id++ {
		if c := &st.Configuration; c.Retired(id) && c.Index <= st.Commit {
			add(fmt.Sprint("the hello of the removed replica ", id), nil, func(b []byte) {
				binary.LittleEndian.PutUint64(b[helloFromAt:], uint64(id))
			})
		}
	}
	return visits
}

// strangers has strangers visit a node. A node that only they affect still counts as healthy.
func (s *Step) strangers() {
	w, n := s.world, s.Node
	var address string
	w.locked(func() { address = n.peerAddress })
	if s.Is("crowd") {
		w.crowd(n, address, s.For)
		return
	}
	r := w.NewRandom()
	visitor := &stranger{Rand: r, id: StrangerIDMin + core.ReplicaID(r.IntN(1000)), to: n.id, cluster: n.cluster.id}
	visits := append(visitor.visits(), visitor.ghosts(n)...)
	r.Shuffle(len(visits), func(i, j int) { visits[i], visits[j] = visits[j], visits[i] })
	for _, v := range visits {
		w.Go(func() { w.visit(n, address, v) })
		Sleep(w.Context(), min(s.For, time.Second)/time.Duration(len(visits)))
	}
}

// knock checks that every member still accepts connections at its peer port, and turns former members away. Replicas can
// hide a failure of the former for a long time, by using the connections that they have dialed.
func (c *Cluster) knock() {
	w := c.world
	var visits sync.WaitGroup
	defer visits.Wait()
	for _, n := range c.Members() {
		var address string
		w.locked(func() { address = n.peerAddress })
		s := &stranger{Rand: w.NewRandom(), id: StrangerIDMin, to: n.id, cluster: c.id}
		for _, v := range append(s.ghosts(n), visit{what: "noise", bytes: s.noise(helloBytes), unwelcome: true}) {
			visits.Go(func() { w.visit(n, address, v) })
		}
	}
}

// dialNode connects to a node's address. It returns nil if that fails, or if another cluster has the address.
func (w *World) dialNode(n *Node, address string) *streams.Conn {
	ctx, cancel := context.WithTimeout(w.Context(), 100*time.Millisecond)
	defer cancel()
	conn, err := w.Host.Dial(ctx, address)
	if err == nil && conn.PeerLabel() != n.cluster.Name {
		_ = conn.Close()
		return nil
	}
	return conn
}

// visit sends bad bytes, and checks that the replica hangs up.
func (w *World) visit(n *Node, address string, v visit) {
	began := w.Now()
	if v.original != nil && !n.hasMet(v.original) {
		return
	}
	conn := w.dialNode(n, address)
	if conn == nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(w.Context(), func() { _ = conn.Close() })()
	patience := 1500 * time.Millisecond // less than a silent connection may stay
	if v.incomplete || (w.Plan.Secure && beginsTLSRecord(v.bytes)) {
		patience = 6 * time.Second
	}
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = conn.Write(v.bytes) // reading fails too
	answer, err := io.ReadAll(conn)
	var undisturbed bool
	w.locked(func() { undisturbed = w.health.impaired[n.Slot] == 0 && w.health.since[n.Slot] < began })
	switch {
	case !undisturbed:
	case v.unwelcome && len(answer) >= helloBytes && bytes.HasPrefix(answer, []byte(helloMagic)) && answer[helloKindAt] == helloWelcome:
		w.Fail(plan.Refusals, fmt.Sprintf("%v has welcomed a stranger that sent %s", n, v.what))
	case errors.Is(err, os.ErrDeadlineExceeded):
		w.Fail(plan.Refusals, fmt.Sprintf("%v has not hung up within %v on a stranger that sent %s", n, patience, v.what))
	}
}

// beginsTLSRecord reports whether noise happens to begin like a record, whose rest a TLS listener rightly waits for.
func beginsTLSRecord(b []byte) bool {
	const alert, handshake = 21, 22
	return len(b) > 0 && (b[0] == alert || b[0] == handshake)
}

// crowd opens more silent connections than a replica admits at once, and then has its peers reconnect.
func (w *World) crowd(n *Node, address string, d time.Duration) {
	defer w.ImpairAll()()
	conns := make(chan *streams.Conn)
	const count = 270
	for range count {
		w.Go(func() { conns <- w.dialNode(n, address) })
	}
	var leave engine.Undo
	for range count {
		if conn := <-conns; conn != nil {
			leave.Add(func() { _ = conn.Close() })
		}
	}
	Sleep(w.Context(), min(d, time.Second))
	leave.Run()
	w.Network.Reset(streams.Site(n.Slot))
}
