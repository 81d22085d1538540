//go:build seaworthy_exact

package kernel

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

var (
	errProtocol  = refusal("the simulated network has only TCP and UDP")
	errNoMachine = refusal("the goroutine belongs to no simulated machine with a network")
)

// A refusal explains why a socket is not opened. It matches os.ErrPermission.
type refusal string

func (r refusal) Error() string { return string(r) }
func (refusal) Unwrap() error   { return syscall.EPERM }

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

func lookup(name string) (ip netip.Addr, ok bool) {
	if name = strings.TrimSuffix(name, "."); strings.EqualFold(name, "localhost") {
		return loopback, true
	} else if options.Lookup != nil && runtime.SimSelf() != nil {
		outside(func() { ip, ok = options.Lookup(name) })
	}
	if !ok {
		reportRealSocket(name)
	}
	return ip, ok
}

// reportRealSocket calls Options.RealSocket, if the caller is part of the simulation and has no simulated network.
func reportRealSocket(address string) {
	if options.RealSocket == nil || runtime.SimSelf() == nil {
		return
	}
	if p := Current(); p == nil || p.Host == nil {
		outside(func() { options.RealSocket(address) })
	}
}

// openSocket listens if remote is nil, and otherwise dials.
func openSocket(ctx context.Context, network string, local, remote *net.TCPAddr) (net.SimSocket, error) {
	p, udp := Current(), strings.HasPrefix(network, "udp")
	if !udp && !strings.HasPrefix(network, "tcp") {
		return nil, errProtocol
	} else if p == nil || p.Host == nil {
		reportRealSocket(cmp.Or(remote, local).String())
		return nil, errNoMachine
	}

	p.listens = true
	switch {
	case udp:
		p.usesUDP = true
		return p.bind(local, remote)
	case remote == nil:
		return p.listen(addrPort(local))
	default:
		return p.dial(ctx, addrPort(remote))
	}
}

func addrPort(a *net.TCPAddr) netip.AddrPort {
	ip := a.AddrPort().Addr().Unmap()
	if !ip.IsValid() {
		ip = netip.IPv4Unspecified()
	}
	return netip.AddrPortFrom(ip, a.AddrPort().Port())
}

var ports atomic.Uint32

func ephemeralPort() uint16 { return uint16(32768 + ports.Add(1)%28000) }

// address returns the name in package streams of a local address. That of a loopback address is private to the machine.
func (p *Process) address(a netip.AddrPort) string {
	if a.Addr().IsLoopback() {
		return p.IP.String() + "/" + a.String()
	}
	return netip.AddrPortFrom(p.IP, a.Port()).String()
}

func (p *Process) listen(a netip.AddrPort) (net.SimSocket, error) {
	ip := a.Addr()
	if ip != p.IP && !ip.IsLoopback() && !ip.IsUnspecified() {
		return nil, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	}
	if a.Port() == 0 {
		a = netip.AddrPortFrom(ip, ephemeralPort())
	}
	if p.Host.Listening(p.address(a)) {
		return nil, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	return &listener{socket: socket{local: a}, ip: p.IP, stream: p.Host.Listen(p.address(a))}, nil
}

func (p *Process) dial(ctx context.Context, remote netip.AddrPort) (net.SimSocket, error) {
	from, to := p.IP, remote.String()
	if remote.Addr().IsUnspecified() {
		remote = netip.AddrPortFrom(loopback, remote.Port())
	}
	if remote.Addr().IsLoopback() {
		from, to = remote.Addr(), p.address(remote)
		if !p.Host.Listening(to) {
			to = p.address(netip.AddrPortFrom(p.IP, remote.Port()))
		}
	}
	local := netip.AddrPortFrom(from, ephemeralPort())
	if local == remote { // package net would take it for a connection to itself
		local = netip.AddrPortFrom(from, ephemeralPort())
	}
	stream, err := p.Host.DialFrom(ctx, local.String(), to)
	if errno, ok := cause(err).(syscall.Errno); ok {
		return nil, os.NewSyscallError("connect", errno)
	} else if err != nil {
		return nil, cause(err)
	}
	report(Moment{Kind: Dialed, Conn: stream})
	return &conn{socket: socket{local: local, remote: remote}, stream: stream}, nil
}

// cause removes the OpError of package streams, since package net adds its own.
func cause(err error) error {
	if op, ok := err.(*net.OpError); ok {
		return op.Err
	}
	return err
}

// socket is what listeners and connections have in common. The calls that only one of them supports fail here.
type socket struct {
	local, remote netip.AddrPort
	closed        atomic.Bool
}

func (s *socket) Addrs() (local, remote net.Addr) {
	if s.remote.IsValid() {
		remote = net.TCPAddrFromAddrPort(s.remote)
	}
	return net.TCPAddrFromAddrPort(s.local), remote
}

func (s *socket) close(stream io.Closer) error {
	if s.closed.Swap(true) {
		return net.ErrClosed
	}
	return stream.Close()
}

// RawControl does not call its function, which would set or get socket options.
func (s *socket) RawControl(func(uintptr)) error {
	if s.closed.Load() {
		return net.ErrClosed
	}
	return nil
}

func (*socket) Accept() (net.SimSocket, error)    { return nil, syscall.EINVAL }
func (*socket) Read([]byte) (int, error)          { return 0, syscall.ENOTCONN }
func (*socket) Write([]byte) (int, error)         { return 0, syscall.ENOTCONN }
func (*socket) Shutdown(int) error                { return syscall.ENOTCONN }
func (*socket) RawRead(func(uintptr) bool) error  { return syscall.ENOTCONN }
func (*socket) RawWrite(func(uintptr) bool) error { return syscall.ENOTCONN }

type listener struct {
	socket
	ip     netip.Addr // of the machine
	stream *streams.Listener
}

func (l *listener) Close() error { return l.close(l.stream) }

func (l *listener) SetDeadline(t time.Time, _, _ bool) error {
	l.stream.SetDeadline(t)
	return l.RawControl(nil)
}

func (l *listener) Accept() (net.SimSocket, error) {
	accepted, err := l.stream.Accept()
	if err != nil {
		return nil, cause(err)
	}
	c := &conn{stream: accepted.(*streams.Conn)}
	c.remote, err = netip.ParseAddrPort(accepted.RemoteAddr().String())
	if err != nil { // it has not used package net
		c.remote = netip.AddrPortFrom(netip.IPv4Unspecified(), 1)
	}
	c.local = netip.AddrPortFrom(l.ip, l.local.Port())
	if c.remote.Addr().IsLoopback() {
		c.local = netip.AddrPortFrom(c.remote.Addr(), l.local.Port())
	}
	report(Moment{Kind: Accepted, Conn: c.stream})
	return c, nil
}

type conn struct {
	socket
	stream *streams.Conn
	// written is closed when the large write that is in progress ends. It is nil if there is none.
	written chan struct{}
}

func (c *conn) Close() error { return c.close(c.stream) }

// SetResetOnClose receives the effect of net.TCPConn.SetLinger.
func (c *conn) SetResetOnClose(reset bool) { c.stream.SetResetOnClose(reset) }

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, c.RawControl(nil)
	}
	n, err := c.stream.Read(b)
	return n, cause(err)
}

// writeBytesMax is the most that is passed to a stream at once. A stream takes any write while its buffer has room.
const writeBytesMax = 64 << 10

func (c *conn) Write(b []byte) (written int, err error) {
	for c.written != nil {
		<-c.written
	}
	if len(b) > writeBytesMax {
		done := make(chan struct{})
		c.written = done
		defer func() {
			c.written = nil
			close(done)
		}()
	}

	for {
		n, err := c.stream.Write(b[written:min(len(b), written+writeBytesMax)])
		written += n
		if err != nil || written == len(b) {
			return written, cause(err)
		}
	}
}

func (c *conn) Shutdown(how int) error {
	if how == syscall.SHUT_RD {
		return c.stream.CloseRead()
	}
	return c.stream.CloseWrite()
}

func (c *conn) SetDeadline(t time.Time, read, write bool) error {
	if read {
		_ = c.stream.SetReadDeadline(t) // it cannot fail
	}
	if write {
		_ = c.stream.SetWriteDeadline(t)
	}
	return c.RawControl(nil)
}

func (c *conn) RawRead(f func(uintptr) bool) error  { return c.callBack(f, c.stream.Read) }
func (c *conn) RawWrite(f func(uintptr) bool) error { return c.callBack(f, c.stream.Write) }

// callBack calls f until it reports success. In between, it waits for the connection with an empty read or write.
// Within f, syscall.Read and syscall.Write use the connection.
func (c *conn) callBack(f func(uintptr) bool, wait func([]byte) (int, error)) (err error) {
	g := self()
	defer func(before *conn) { g.raw = before }(g.raw)
	g.raw = c
	for err = c.RawControl(nil); !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrDeadlineExceeded); _, err = wait(nil) {
		if f(syscall.SimSocket) {
			return nil
		} else if err != nil {
			break
		}
	}
	return cause(err)
}

func rawRead(b []byte) (int, error) {
	c := self().raw
	if c == nil {
		return -1, syscall.EBADF
	}
	n, err := c.stream.TryRead(b)
	if err != nil && err != io.EOF {
		return -1, rawError(err)
	}
	return n, nil
}

func rawWrite(b []byte) (int, error) {
	c := self().raw
	if c == nil {
		return -1, syscall.EBADF
	}
	n, err := c.stream.TryWrite(b[:min(len(b), writeBytesMax)])
	if n == 0 && len(b) > 0 {
		return -1, rawError(err)
	}
	return n, nil
}

// rawError returns the error of a system call. Deadlines and closing are for callBack to report.
func rawError(err error) syscall.Errno {
	if errno, ok := cause(err).(syscall.Errno); ok {
		return errno
	}
	return syscall.EAGAIN
}
