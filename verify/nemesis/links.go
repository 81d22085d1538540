package nemesis

import (
	"bytes"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/seaworthy-raft/seaworthy/server"
)

// Link describes the faults of one direction between two replicas. The zero Link is healthy.
type Link struct {
	// Cut blocks all traffic. As with TCP, what was sent arrives once the link is healed.
	Cut bool
	// Delay is added to every delivery.
	Delay time.Duration
	// Torn delivers a few bytes at a time.
	Torn bool
	// Garbled corrupts random bytes.
	Garbled bool
}

// Links is a set of TCP proxies that injects network faults between replicas. Each replica's advertised peer address is
// a proxy in this process. Replicas are identified by their place in the cluster, which is their ID minus 1.
type Links struct {
	n      int
	routes []*route // indexed as in route
	closed chan struct{}
	end    sync.Once
	run    sync.WaitGroup
}

// route is one direction between two replicas.
type route struct {
	mu      sync.Mutex
	link    Link
	hit     *atomic.Bool  // set once link has held back, delayed, torn or corrupted something
	changed chan struct{} // closed when the link changes
}

// NewLinks returns healthy links between n replicas.
func NewLinks(n int) *Links {
	l := &Links{n: n, closed: make(chan struct{})}
	for range n * n {
		l.routes = append(l.routes, &route{hit: new(atomic.Bool), changed: make(chan struct{})})
	}
	return l
}

func (l *Links) route(from, to int) *route { return l.routes[from*l.n+to] }

// Set sets the faults of the direction from one place to another.
func (l *Links) Set(from, to int, link Link) { l.set(from, to, link, new(atomic.Bool)) }

// set is like Set, and sets hit once traffic has suffered from these faults.
func (l *Links) set(from, to int, link Link, hit *atomic.Bool) {
	d := l.route(from, to)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.link = link
	d.hit = hit
	close(d.changed)
	d.changed = make(chan struct{})
}

// Mend heals all links.
func (l *Links) Mend() {
	for i := range l.n * l.n {
		l.Set(i/l.n, i%l.n, Link{})
	}
}

// Listen starts a proxy for the replica at place to, which listens at address. It returns the proxy's address.
func (l *Links) Listen(to int, address string) (string, error) {
	in, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	l.run.Go(func() {
		<-l.closed
		_ = in.Close()
	})
	l.run.Go(func() {
		for {
			c, err := in.Accept()
			if err != nil {
				return
			}
			l.run.Go(func() { l.connect(c, to, address) })
		}
	})
	return in.Addr().String(), nil
}

// connect proxies one connection to address, until either side closes.
func (l *Links) connect(c net.Conn, to int, address string) {
	defer c.Close()
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	id, hello, err := server.Caller(c)
	_ = c.SetReadDeadline(time.Time{})
	from := int(id) - 1
	known := 0 <= from && from < l.n
	if err != nil || !known || l.pass(l.route(from, to), nil, nil, time.Now()) != nil {
		return
	}
	other, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer other.Close()
	ended := make(chan struct{}, 2)
	l.run.Go(func() { l.carry(l.route(from, to), other, c, hello); ended <- struct{}{} })
	l.run.Go(func() { l.carry(l.route(to, from), c, other, nil); ended <- struct{}{} })
	select {
	case <-ended:
	case <-l.closed:
	}
}

// chunksMax bounds the data in flight on one connection, in reads of up to 64 KiB.
const chunksMax = 256

// carry forwards first, and then everything that it reads. A cut link also holds back the end of the stream.
//
// It reads ahead, so that the delays of successive reads overlap. A TLS connection yields one record per read, and
// delaying each in turn would limit a link to a few messages per second.
func (l *Links) carry(d *route, to, from net.Conn, first []byte) {
	type chunk struct {
		data []byte
		read time.Time
	}
	chunks, stopped := make(chan chunk, chunksMax), make(chan struct{})
	defer close(stopped)
	chunks <- chunk{first, time.Now()}
	l.run.Go(func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for err := error(nil); err == nil; {
			var n int
			n, err = from.Read(buffer)
			select {
			case chunks <- chunk{bytes.Clone(buffer[:n]), time.Now()}:
			case <-stopped:
				return
			}
		}
	})
	for c := range chunks {
		if l.pass(d, to, c.data, c.read) != nil {
			return
		}
	}
}

// tornBytes is the size of each delivery on a torn link.
const tornBytes = 7

// pass sends b once the link is not cut and its delay has passed since b was read.
func (l *Links) pass(d *route, to net.Conn, b []byte, read time.Time) error {
	for {
		d.mu.Lock()
		link, hit, changed := d.link, d.hit, d.changed
		d.mu.Unlock()
		var wait <-chan time.Time
		if !link.Cut {
			left := link.Delay - time.Since(read)
			if left <= 0 {
				return send(link, hit, to, b)
			}
			wait = time.After(left)
		}
		hit.Store(true)
		select {
		case <-changed:
		case <-wait:
		case <-l.closed:
			return net.ErrClosed
		}
	}
}

// garbledEvery is the average distance between corrupted bytes on a garbled link.
const garbledEvery = 4096

func send(link Link, hit *atomic.Bool, to net.Conn, b []byte) error {
	if link.Garbled {
		for i := rand.IntN(2 * garbledEvery); i < len(b); i += 1 + rand.IntN(2*garbledEvery) {
			b[i] ^= byte(1 + rand.IntN(255))
			hit.Store(true)
		}
	}
	for len(b) > 0 {
		n := len(b)
		if link.Torn && n > tornBytes {
			n = tornBytes
			hit.Store(true)
		}
		if _, err := to.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// Close closes all connections. It is idempotent.
func (l *Links) Close() {
	l.end.Do(func() { close(l.closed) })
	l.run.Wait()
}
