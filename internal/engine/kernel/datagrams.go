//go:build seaworthy_exact

package kernel

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine/streams"
)

var errMulticast = refusal("the simulated network has no multicast or broadcast")

// datagramBytesMax is the largest payload of UDP over IPv4.
const datagramBytesMax = 65507

// A packetConn is a UDP socket. If remote is valid, it is connected.
type packetConn struct {
	socket
	process       *Process
	port          *streams.Port
	writeDeadline time.Time
}

// bind opens a UDP socket. local and remote may be nil.
func (p *Process) bind(local, remote *net.TCPAddr) (net.SimSocket, error) {
	c := &packetConn{process: p}
	c.local = netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	if local != nil {
		c.local = addrPort(local)
	}
	if remote != nil {
		c.remote = reachable(addrPort(remote))
		c.local = c.source(c.remote)
	}

	ip := c.local.Addr()
	if ip.IsMulticast() {
		return nil, errMulticast
	} else if ip != p.IP && !ip.IsLoopback() && !ip.IsUnspecified() {
		return nil, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
	}
	if c.local.Port() == 0 {
		c.local = netip.AddrPortFrom(ip, ephemeralPort())
	}
	c.port = p.Host.Bind(p.address(c.local))
	if c.port == nil {
		return nil, os.NewSyscallError("bind", syscall.EADDRINUSE)
	}
	return c, nil
}

// reachable replaces the unspecified address, which means this machine as a destination.
func reachable(a netip.AddrPort) netip.AddrPort {
	if a.Addr().IsUnspecified() {
		return netip.AddrPortFrom(loopback, a.Port())
	}
	return a
}

// source returns the address from which the socket sends to a destination.
func (c *packetConn) source(to netip.AddrPort) netip.AddrPort {
	switch {
	case !c.local.Addr().IsUnspecified():
		return c.local
	case to.Addr().IsLoopback():
		return netip.AddrPortFrom(loopback, c.local.Port())
	}
	return netip.AddrPortFrom(c.process.IP, c.local.Port())
}

func (c *packetConn) Addrs() (local, remote net.Addr) {
	if c.remote.IsValid() {
		remote = net.UDPAddrFromAddrPort(c.remote)
	}
	return net.UDPAddrFromAddrPort(c.local), remote
}

func (c *packetConn) Close() error { return c.close(c.port) }

func (c *packetConn) SetDeadline(t time.Time, read, write bool) error {
	if read {
		c.port.SetDeadline(t)
	}
	if write {
		c.writeDeadline = t
	}
	return c.RawControl(nil)
}

func (c *packetConn) Read(b []byte) (int, error) {
	n, _, _, err := c.ReadFrom(b)
	return n, err
}

func (c *packetConn) Write(b []byte) (int, error) { return c.WriteTo(b, nil) }

func (c *packetConn) ReadFrom(b []byte) (n int, from syscall.SockaddrInet4, truncated bool, err error) {
	for {
		data, sender, err := c.port.Receive()
		if err != nil {
			return 0, from, false, err
		}
		a := netip.MustParseAddrPort(sender)
		if c.remote.IsValid() && a != c.remote {
			continue
		}

		from.Port = int(a.Port())
		from.Addr = loopback.As4() // in place of that of IPv6
		if a.Addr().Is4() {
			from.Addr = a.Addr().As4()
		}
		return copy(b, data), from, len(data) > len(b), nil
	}
}

func (c *packetConn) WriteTo(b []byte, address *syscall.SockaddrInet4) (int, error) {
	p, to := c.process, c.remote
	if address != nil {
		to = reachable(netip.AddrPortFrom(netip.AddrFrom4(address.Addr), uint16(address.Port)))
	}
	switch ip := to.Addr(); {
	case !to.IsValid():
		return 0, syscall.EDESTADDRREQ
	case !c.writeDeadline.IsZero() && !time.Now().Before(c.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case len(b) > datagramBytesMax:
		return 0, syscall.EMSGSIZE
	case ip.IsMulticast() || (ip.Is4() && ip.As4()[3] == 255):
		return 0, errMulticast
	case c.local.Addr().IsLoopback() && !ip.IsLoopback() && ip != p.IP:
		return 0, syscall.EINVAL
	}

	target := to.String()
	if to.Addr().IsLoopback() {
		target = p.address(to)
		if !p.Host.Bound(target) {
			target = netip.AddrPortFrom(p.IP, to.Port()).String()
		}
	}
	if err := c.port.Send(c.source(to).String(), target, b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// interfaces returns the caller's network interfaces, and the address of each.
func interfaces() ([]net.Interface, []net.Addr) {
	const up = net.FlagUp | net.FlagRunning
	all := []net.Interface{{Index: 1, MTU: 65536, Name: "lo", Flags: up | net.FlagLoopback}}
	addrs := []net.Addr{&net.IPNet{IP: net.IPv4(127, 0, 0, 1), Mask: net.CIDRMask(8, 32)}}
	if p := Current(); p != nil && p.IP.Is4() {
		ip := p.IP.AsSlice()
		all = append(all, net.Interface{Index: 2, MTU: 1500, Name: "eth0", HardwareAddr: append([]byte{2, 0}, ip...), Flags: up})
		addrs = append(addrs, &net.IPNet{IP: net.IP(ip).To16(), Mask: net.CIDRMask(16, 32)})
	}
	return all, addrs
}
