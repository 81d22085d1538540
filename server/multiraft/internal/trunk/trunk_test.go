package trunk

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

// pair is two hosts, of which a opens streams to b.
type pair struct {
	*testing.T
	network  *streams.Network
	a, b     *Mux
	accepted chan *Stream
}

func connect(t *testing.T, test func(*pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{T: t, network: streams.New(streams.Options{Delay: time.Millisecond, BufferBytes: 64 << 10}),
			accepted: make(chan *Stream, streamsMax)}
		p.a, p.b = p.start(0, "a", 1), p.start(1, "b", 1)
		test(p)
	})
}

func (p *pair) start(site streams.Site, address string, cluster core.ClusterID) *Mux {
	host, begin := p.network.NewHost(site, address), time.Now()
	m := New(Config{Cluster: cluster, Listener: host.Listen(address), Logger: slog.New(slog.DiscardHandler),
		Dial:   func(ctx context.Context, address string) (net.Conn, error) { return host.Dial(ctx, address) },
		Uptime: func() time.Duration { return time.Since(begin) }, Load: func() uint32 { return 40 + uint32(site) },
		Accept: func(name string, s *Stream) Refusal {
			if name != "group" {
				return RefusedAbsent
			}
			p.accepted <- s
			return 0
		}})
	p.Cleanup(func() {
		m.Close()
		if m.unread.Load() != 0 || host.Open() != 0 {
			p.Errorf("%s still counts %d bytes, and has %d connections", address, m.unread.Load(), host.Open())
		}
	})
	return m
}

func (p *pair) open() (near, far *Stream) {
	p.Helper()
	near, err := p.a.Open(p.Context(), "b", "group", 0)
	if err != nil {
		p.Fatal(err)
	}
	return near, <-p.accepted
}

// carries checks that data crosses a stream.
func (p *pair) carries(from, to *Stream, data []byte) {
	p.Helper()
	go from.Write(data)
	got := make([]byte, len(data))
	if _, err := io.ReadFull(to, got); err != nil || !bytes.Equal(got, data) {
		p.Fatalf("%d bytes have not arrived: %v", len(data), err)
	}
}

// raw returns a connection to b on which the hellos were exchanged.
func (p *pair) raw() net.Conn {
	t, err := p.a.dial("b")
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = t.conn.Close() })
	return t.conn
}

func frame(k kind, stream uint32, payload []byte) []byte {
	var t trunk
	t.add(k, stream, payload)
	return t.out
}

func TestStreamsAreConnections(t *testing.T) {
	connect(t, func(p *pair) {
		near, far := p.open()
		p.carries(near, far, bytes.Repeat([]byte("1234567"), window/3))
		p.carries(far, near, []byte("back"))
		_ = far.SetDeadline(time.Now().Add(time.Second))
		if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			p.Errorf("a read after the deadline: %v", err)
		}
		_ = far.SetDeadline(time.Time{})
		_, _ = near.Write([]byte("last"))
		_ = near.Close()
		if rest, err := io.ReadAll(far); string(rest) != "last" || err != nil {
			p.Errorf("after Close, the peer reads %q, %v", rest, err)
		}
		if _, err := p.a.Open(p.Context(), "b", "other", 0); !errors.Is(err, RefusedAbsent) {
			p.Errorf("a refused stream: %v", err)
		}
		if k := p.a.Links()[0]; !k.Connected || k.Load != 41 || k.RoundTrip == 0 {
			p.Errorf("the link is %+v", k)
		}
		time.Sleep(2 * idleMax)
		if len(p.a.Links()) > 0 {
			p.Errorf("an idle link is kept: %+v", p.a.Links())
		}
		p.start(2, "c", 2)
		if _, err := p.a.Open(p.Context(), "c", "group", 0); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
			p.Errorf("a stream to another cluster: %v", err)
		}
	})
}

func TestPassedDeadlineEndsAWaitingRead(t *testing.T) {
	connect(t, func(p *pair) {
		near, _ := p.open()
		ended := make(chan error, 1)
		go func() {
			_, err := near.Read(make([]byte, 1))
			ended <- err
		}()
		time.Sleep(time.Second)

		_ = near.SetReadDeadline(time.Now())
		synctest.Wait()
		if len(ended) == 0 || !errors.Is(<-ended, os.ErrDeadlineExceeded) {
			p.Error("the read has not ended at its deadline")
		}
	})
}

func TestUnreadStreamsAreBounded(t *testing.T) {
	connect(t, func(p *pair) {
		near, far := p.open()
		data, shed := make([]byte, window+1), 0
		var stalled []*Stream
		for range unreadMax/window + 2 {
			s, _ := p.open()
			_ = s.SetDeadline(time.Now().Add(3 * time.Second))
			if n, err := s.Write(data); n > window || err == nil {
				p.Fatalf("a stream that is not read takes %d bytes: %v", n, err)
			}
			stalled = append(stalled, s)
			p.carries(near, far, []byte("alive"))
		}
		for _, s := range stalled {
			if _, err := s.Write(nil); err == io.EOF {
				shed++
			}
		}
		if unread := p.b.unread.Load(); unread > unreadMax || shed < 2 || shed > 3 {
			p.Errorf("%d bytes are unread, and %d streams were closed", unread, shed)
		}
	})
}

func TestFloodsShareASlowSocket(t *testing.T) {
	connect(t, func(p *pair) {
		near, far := p.open()
		if near.Congested() {
			p.Error("an idle trunk is congested")
		}
		p.network.Throttle(0, 1<<20)
		for range 50 {
			from, to := p.open()
			defer from.Close()
			go io.Copy(io.Discard, to)
			go from.Write(make([]byte, window))
		}
		begin := time.Now()
		p.carries(near, far, []byte("heartbeat"))
		if time.Since(begin) > time.Second || !near.Congested() {
			p.Errorf("a heartbeat has taken %v; congested: %t", time.Since(begin), near.Congested())
		}
	})
}

func TestSilentHostIsDropped(t *testing.T) {
	connect(t, func(p *pair) {
		near, far := p.open()
		heal := p.network.Cut(1, 0)
		if _, err := near.Read(make([]byte, 1)); err != errSilent {
			p.Errorf("a read from a silent host: %v", err)
		}
		heal()
		if _, err := far.Read(make([]byte, 1)); err == nil {
			p.Error("the other end is still open")
		}
		if _, err := p.a.Open(p.Context(), "b", "group", time.Second); err != nil {
			p.Errorf("the host is not dialed again: %v", err)
		}
	})
}

func TestTrunkIsCongestedWhileAnEchoIsOverdue(t *testing.T) {
	connect(t, func(p *pair) {
		near, _ := p.open()
		time.Sleep(4 * pingInterval)
		if near.Congested() {
			p.Error("an idle trunk is congested")
		}

		defer p.network.Cut(1, 0)()
		time.Sleep(3 * pingInterval)
		if !near.Congested() {
			p.Error("a trunk whose pings are not answered is not congested")
		}
	})
}

func TestStreamsAndAnswersAreBounded(t *testing.T) {
	connect(t, func(p *pair) {
		c := p.raw()
		var opens []byte
		for id := range uint32(streamsMax + 10) {
			opens = append(opens, frame(kindOpen, id, []byte("group"))...)
		}
		_, _ = c.Write(opens)
		pings, written := bytes.Repeat(frame(kindPing, 0, make([]byte, 8)), 3000), 0
		for ; written < 2*unsentMax; written += len(pings) {
			if _, err := c.Write(pings); err != nil {
				break
			}
		}
		if len(p.accepted) != streamsMax || written >= 2*unsentMax {
			p.Errorf("%d streams were accepted, and %d bytes of pings without reading their echoes", len(p.accepted), written)
		}
	})
}

// FuzzFrames sends frames with valid checksums, and then the bytes themselves. Other trunks must keep working.
// sharedPort is a listener that its program closes by itself, later.
type sharedPort struct{ net.Listener }

func (sharedPort) Close() error { return nil }

func TestCloseOnASharedPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := streams.New(streams.Options{}).NewHost(0, "a").Listen("a")
		late := time.AfterFunc(time.Minute, func() { _ = port.Close() })
		m := New(Config{Listener: sharedPort{port}, Logger: slog.New(slog.DiscardHandler)})
		synctest.Wait()
		m.Close()
		if !late.Stop() {
			t.Error("Close has waited for the port to be closed")
		}
		_ = port.Close()
	})
}

func FuzzFrames(f *testing.F) {
	for k := range byte(kindEcho + 2) {
		for _, length := range []byte{0, 1, 4, 8, 16} {
			f.Add(append([]byte{k, 1, length}, bytes.Repeat([]byte{0xff}, int(length))...))
		}
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		connect(t, func(p *pair) {
			near, far := p.open()
			c, out := p.raw(), frame(kindOpen, 1, []byte("group"))
			for rest := script; len(rest) >= 3; {
				n := min(int(rest[2]), len(rest)-3)
				out, rest = append(out, frame(kind(rest[0]), uint32(rest[1]), rest[3:3+n])...), rest[3+n:]
			}
			_, _ = c.Write(append(out, script...))
			_, _ = io.Copy(io.Discard, c)
			p.carries(near, far, []byte("alive"))
		})
	})
}

func TestFormatIsPinned(t *testing.T) {
	connect(t, func(p *pair) {
		c, err := p.a.config.Dial(p.Context(), "b")
		if err != nil {
			p.Fatal(err)
		}
		defer c.Close()
		hello := "seawhost\x01\x00\x00\x00\x01" + strings.Repeat("\x00", 67)
		open, _ := hex.DecodeString("3fd486840500010700000067726f7570")
		_, _ = c.Write(append([]byte(hello), open...))
		got, _ := io.ReadAll(c)
		if !strings.HasPrefix(string(got), hello) || !strings.Contains(hex.EncodeToString(got), "7f9d11140400020700000000004000") {
			p.Errorf("a stream is answered with %x", got)
		}
	})
}
