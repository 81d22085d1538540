// Package trunk carries the connections of many Raft groups as streams within one socket per direction and pair of hosts.
// Only the side that has dialed a trunk opens streams in it.
//
// A stream whose reader or writer misbehaves cannot block the others:
//
//	queue                        limit                                 beyond the limit
//	unread bytes of one stream   4 MiB                                 its writer waits
//	unread bytes of all streams  128 MiB                               the stream with the most is closed
//	one write to the socket      64 KiB per stream, and 1 KiB once it  the stream waits for the next write
//	                             has 256 KiB
//	streams in one trunk         4,096                                 further ones are refused
//	accepted trunks              512, with 5 s for their hellos        connections are closed
package trunk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/server/internal/listener"
)

// Config configures a Mux.
type Config struct {
	Cluster  core.ClusterID
	Listener net.Listener
	Guard    listener.Guard
	Dial     func(ctx context.Context, address string) (net.Conn, error)
	// Uptime reads the host's clock, and Load the number that its pings and echoes carry.
	Uptime func() time.Duration
	Load   func() uint32
	// Accept takes a stream that a peer has opened, or returns why not. It must not block.
	Accept func(name string, s *Stream) Refusal
	// Connected, if not nil, is called when a host that this one dials has answered. It must not block.
	Connected func(address string)
	Logger    *slog.Logger
}

const (
	// TrunksMax bounds the accepted trunks.
	TrunksMax    = 512
	unreadMax    = 128 << 20
	helloTimeout = 5 * time.Second
	redialMin    = 20 * time.Millisecond
	redialMax    = 250 * time.Millisecond
	// idleMax is how long a host is still dialed, or its trunk kept, when nobody needs it.
	idleMax = 10 * time.Second
)

// Mux holds the trunks of one host. Its methods are safe for concurrent use.
type Mux struct {
	config  Config
	context context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	unread  atomic.Int64 // bytes, in all streams

	mu     sync.Mutex
	peers  map[string]*peer
	trunks []*trunk
}

// peer is a host that this one dials. Mux.mu guards it.
type peer struct {
	trunk   *trunk // or nil
	err     error  // why there is none; nil during the first attempt
	wanted  time.Time
	changed chan struct{} // closed and replaced when there is a trunk, or the first error
}

// New returns a Mux, which accepts trunks until Close.
func New(c Config) *Mux {
	m := &Mux{config: c, peers: map[string]*peer{}}
	m.context, m.stop = context.WithCancel(context.Background())
	m.running.Go(m.accept)
	return m
}

// Unread returns the bytes that wait in all streams.
func (m *Mux) Unread() int64 { return m.unread.Load() }

// Close closes the listener and all streams.
func (m *Mux) Close() {
	m.mu.Lock()
	m.stop()
	m.mu.Unlock()
	_ = m.config.Listener.Close()
	m.running.Wait()
}

// Open opens a stream to the host at address. If that host is unreachable, Open waits for it for the given time, so that
// its callers need not poll. If the host refuses the stream, the error is a [Refusal].
func (m *Mux) Open(ctx context.Context, address, name string, patience time.Duration) (*Stream, error) {
	var exhausted <-chan time.Time
	for {
		p, err := m.want(address)
		switch {
		case err != nil:
			return nil, err
		case p.trunk != nil:
			return p.trunk.open(ctx, name)
		case p.err != nil && exhausted == nil:
			exhausted = time.After(patience)
		}
		select {
		case <-p.changed:
		case <-exhausted:
			return nil, p.err
		case <-ctx.Done():
			return nil, errors.Join(p.err, ctx.Err())
		case <-m.context.Done():
		}
	}
}

// OpenOnce opens a stream in a trunk of its own, which is dialed once and is not among the Links. After a success, the
// caller must call hangUp to close that trunk.
func (m *Mux) OpenOnce(ctx context.Context, address, name string) (s *Stream, hangUp func(), _ error) {
	c, err := m.config.Dial(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	t, err := m.greet(c, true)
	if err != nil {
		return nil, nil, err
	}

	var serving sync.WaitGroup
	serving.Go(func() { _ = m.serve(t) })
	hangUp = func() {
		t.fail(net.ErrClosed)
		serving.Wait()
	}
	if s, err = t.open(ctx, name); err != nil {
		hangUp()
		return nil, nil, err
	}
	return s, hangUp, nil
}

// want has a host dialed, and returns its current state.
func (m *Mux) want(address string) (peer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.context.Err() != nil {
		return peer{}, net.ErrClosed
	}
	p := m.peers[address]
	if p == nil {
		p = &peer{changed: make(chan struct{})}
		m.peers[address] = p
		m.running.Go(func() { m.keep(address, p) })
	}
	p.wanted = time.Now()
	return *p, nil
}

// keep dials a host for as long as it is wanted.
func (m *Mux) keep(address string, p *peer) {
	for wait, logged := redialMin, ""; m.context.Err() == nil; wait = min(2*wait, redialMax) {
		t, err := m.dial(address)
		if err == nil {
			m.config.Logger.Info("connected to a host", "address", address)
			m.note(address, p, t, nil)
			if m.config.Connected != nil {
				m.config.Connected(address)
			}
			err, wait, logged = m.serve(t), redialMin, ""
		}
		if !m.note(address, p, nil, err) {
			return
		}
		if t == nil && logged != err.Error() && m.context.Err() == nil {
			logged = err.Error()
			m.config.Logger.Warn("cannot reach a host", "address", address, "error", err)
		}
		ctxtime.Sleep(m.context, wait/2+rand.N(wait/2))
	}
}

// note records the state of a peer, and reports whether it is still wanted. If not, it is forgotten.
func (m *Mux) note(address string, p *peer, t *trunk, err error) (wanted bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.trunk != nil && err != errIdle { // its streams are about to return
		p.wanted = time.Now()
	}
	if t != nil || p.err == nil {
		close(p.changed)
		p.changed = make(chan struct{})
	}
	p.trunk, p.err = t, err
	if wanted = t != nil || time.Since(p.wanted) < idleMax; !wanted {
		delete(m.peers, address)
	}
	return wanted
}

func (m *Mux) dial(address string) (*trunk, error) {
	ctx, cancel := context.WithTimeout(m.context, helloTimeout)
	defer cancel()
	c, err := m.config.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return m.greet(c, true)
}

func (m *Mux) accept() {
	slots := make(chan struct{}, TrunksMax)
	var loggedAt atomic.Int64 // a misconfigured peer dials several times a second
	for {
		c, err := listener.Accept(m.context, m.config.Listener)
		if errors.Is(err, net.ErrClosed) || (err != nil && m.context.Err() != nil) {
			return
		} else if err != nil {
			m.config.Logger.Error("cannot accept a connection", "error", err)
			ctxtime.Sleep(m.context, pingInterval) // too many open files, most likely
			continue
		}
		select {
		case slots <- struct{}{}:
		default:
			_ = c.Close()
			continue
		}
		m.running.Go(func() {
			defer func() { <-slots }()
			if t, err := m.greet(c, false); err == nil {
				_ = m.serve(t) // the dialer reports it
			} else if now := time.Now().Unix(); loggedAt.Swap(now) != now && m.context.Err() == nil {
				m.config.Logger.Warn("a connection was refused", "from", c.RemoteAddr(), "error", err)
			}
		})
	}
}

// Each side of a trunk begins with a hello: helloMagic, u32(the highest version that it speaks), u64(cluster) and zeros. It
// is as long as a replica's hello, so that a host and a plain server tell each other apart at once.
const (
	helloMagic = "seawhost"
	helloBytes = 80
	version    = 1
)

// greet exchanges hellos, the dialer's first. After an error c is closed.
func (m *Mux) greet(c net.Conn, dialed bool) (*trunk, error) {
	defer context.AfterFunc(m.context, func() { _ = c.Close() })()
	le := binary.LittleEndian
	var ours, theirs [helloBytes]byte
	le.AppendUint64(le.AppendUint32(append(ours[:0], helloMagic...), version), uint64(m.config.Cluster))
	err := c.SetDeadline(time.Now().Add(helloTimeout))
	if err == nil && dialed {
		_, err = c.Write(ours[:])
	}
	if err == nil {
		_, err = io.ReadFull(c, theirs[:])
	}
	if err == nil && !dialed {
		if refusal := m.config.Guard.CheckAccepted(c); refusal != nil {
			_ = c.Close()
			return nil, refusal
		}
		_, err = c.Write(ours[:])
	}
	switch cluster := core.ClusterID(le.Uint64(theirs[12:])); {
	case err != nil:
		err = fmt.Errorf("no hello: check that the other side is a multiraft host, with the same TLS setup: %w", err)
	case string(theirs[:8]) != helloMagic:
		err = errors.New("the other side is not a multiraft host")
	case cluster != m.config.Cluster:
		err = fmt.Errorf("the other host belongs to cluster %016x, and this one to %016x", uint64(cluster), uint64(m.config.Cluster))
	default:
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return newTrunk(m, c, dialed), nil
}

// serve runs a trunk until it fails, and returns why.
func (m *Mux) serve(t *trunk) error {
	m.mu.Lock()
	m.trunks = append(m.trunks, t)
	m.mu.Unlock()
	err := t.run()
	m.mu.Lock()
	m.trunks = slices.DeleteFunc(m.trunks, func(other *trunk) bool { return other == t })
	m.mu.Unlock()
	return err
}

// shed closes the streams with the most unread bytes, until the rest fit.
func (m *Mux) shed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.unread.Load() > unreadMax {
		var largest *Stream
		most := 0
		for _, t := range m.trunks {
			t.mu.Lock()
			for _, s := range t.sorted() {
				if s.in.Len() > most {
					largest, most = s, s.in.Len()
				}
			}
			t.mu.Unlock()
		}
		if largest == nil {
			return
		}
		_ = largest.Close()
	}
}

// Link is the state of the trunk to one host.
type Link struct {
	Address   string
	Connected bool
	Err       error // why it is not connected, or nil
	// RoundTrip and Load are from the latest echo. RoundTrip is zero before the first.
	RoundTrip time.Duration
	Load      uint32
}

// Links describes the hosts that this one dials, in the order of their addresses.
func (m *Mux) Links() (all []Link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(m.peers)) {
		k := Link{Address: address, Err: m.peers[address].err}
		if t := m.peers[address].trunk; t != nil {
			t.mu.Lock()
			k.Connected, k.Load = true, t.load
			if t.echo.received != 0 {
				k.RoundTrip = max(t.echo.received-t.echo.sent, 1)
			}
			t.mu.Unlock()
		}
		all = append(all, k)
	}
	return all
}
