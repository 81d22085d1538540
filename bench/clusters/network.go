package main

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
)

// network is the distance between any two replicas. The zero value is the loopback interface without a proxy.
type network struct {
	RoundTrip time.Duration
	Megabits  int // per second, to and from each replica; zero is unlimited
	// Link replaces the proxies by the link of startLink.
	Link bool
}

// The two ends of the link.
const nearHost, farHost = "127.9.0.1", "127.9.0.2"

// lastLinkPort is the latest port that an endpoint on the link has got. Nothing else listens in that network namespace.
var lastLinkPort = 7000

func (n network) String() string {
	if n.Megabits == 0 {
		return fmt.Sprintf("%d ms", n.RoundTrip.Milliseconds())
	}
	return fmt.Sprintf("%d ms and %d Mbit/s", n.RoundTrip.Milliseconds(), n.Megabits)
}

// proxyProcs is GOMAXPROCS of the process that runs the proxies. A goroutine that naps keeps its processor until the
// runtime notices, which takes up to 10 ms. With as few processors as cores, the naps would delay other connections.
const proxyProcs = 128

// endpoint is where peers reach a replica, and where it listens.
type endpoint struct{ Public, Listen string }

// endpoints returns count endpoints, whose proxies run until ctx is done.
func (n network) endpoints(ctx context.Context, count int) ([]endpoint, error) {
	all := make([]endpoint, count)
	for i := range all {
		if n.Link {
			lastLinkPort++
			all[i] = endpoint{Public: fmt.Sprint(farHost, ":", lastLinkPort), Listen: fmt.Sprint(nearHost, ":", lastLinkPort)}
			continue
		}

		address, err := loopback.Free()
		if err != nil {
			return nil, err
		}
		all[i] = (endpoint{address, address})
		if n == (network{}) {
			continue
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = l.Close() })
		all[i].Public = l.Addr().String()
		go n.proxy(l, address)
	}
	return all, nil
}

// proxy passes the connections of l on to a replica.
func (n network) proxy(l net.Listener, replica string) {
	in, out := &wire{network: n}, &wire{network: n}
	for {
		caller, err := l.Accept()
		if err != nil {
			return
		}
		callee, err := net.Dial("tcp", replica)
		if err != nil {
			_ = caller.Close()
			continue
		}
		go in.carry(callee, caller)
		go out.carry(caller, callee)
	}
}

// wire is one direction of a proxy. Its connections share the bandwidth.
type wire struct {
	network
	mu   sync.Mutex
	free time.Time // when the bytes taken so far have been transmitted
}

// segment is bytes on a wire.
type segment struct {
	due    time.Time
	length int
	bytes  [64 << 10]byte
}

var segments = sync.Pool{New: func() any { return new(segment) }}

// segmentsMax bounds what one connection has on a wire, as TCP's window would.
const segmentsMax = 256

// carry copies bytes until a connection fails, and then closes the receiver's.
func (w *wire) carry(to, from net.Conn) {
	inFlight := make(chan *segment, segmentsMax)
	defer close(inFlight)
	go func() {
		defer to.Close()
		for s := range inFlight {
			nap(time.Until(s.due))
			if _, err := to.Write(s.bytes[:s.length]); err != nil {
				_ = from.Close()
			}
			segments.Put(s)
		}
	}()
	for {
		s := segments.Get().(*segment)
		var err error
		s.length, err = from.Read(s.bytes[:])
		if err != nil {
			return
		}
		sent := w.transmit(s.length)
		s.due = sent.Add(w.RoundTrip / 2)
		inFlight <- s
		nap(time.Until(sent) - time.Millisecond) // the backlog stays in the sender's socket
	}
}

// transmit returns when the wire will have sent that many more bytes.
func (w *wire) transmit(bytes int) time.Time {
	now := time.Now()
	if w.Megabits == 0 {
		return now
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.free.Before(now) {
		w.free = now
	}
	w.free = w.free.Add(time.Duration(bytes) * 8 * time.Microsecond / time.Duration(w.Megabits))
	return w.free
}
