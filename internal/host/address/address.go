// Package address validates the addresses that members advertise.
package address

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Check returns an error unless other machines can dial a: it must be HOST:PORT, and HOST must not be a wildcard.
func Check(a string) error {
	if err := CheckSyntax(a); err != nil {
		return err
	}
	if IsWildcard(a) {
		return fmt.Errorf("%q is a wildcard, which can be listened on but not dialed; give the address at which others reach "+
			"this member", a)
	}
	return nil
}

// CheckNew is Check for the addresses of one member, which must also differ from each other and from those taken.
func CheckNew(taken []string, addresses ...string) error {
	for i, a := range addresses {
		if err := Check(a); err != nil {
			return err
		}
		if slices.ContainsFunc(slices.Concat(taken, addresses[:i]), func(b string) bool { return Same(a, b) }) {
			return fmt.Errorf("%q is in use twice; give each member its own peer and client address, and remove a member "+
				"before another one takes its addresses", a)
		}
	}
	return nil
}

// CheckSyntax returns an error unless a is HOST:PORT, with a name or an IP address and a port from 1 to 65535.
func CheckSyntax(a string) error {
	host, port, err := net.SplitHostPort(a)
	if err != nil {
		return fmt.Errorf("%q is not HOST:PORT", a)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("%q needs a port from 1 to 65535", a)
	}
	if ip, err := netip.ParseAddr(host); err == nil && isName(ip.Zone()) && !ip.IsMulticast() {
		return nil
	}
	numeric := strings.Trim(host, "0123456789.") == "" // a mistyped IP address, or a form such as "0" for a wildcard
	if host != "" && (numeric || !isName(host) || strings.Contains("."+host, "..")) {
		return fmt.Errorf("%q has neither a host name nor the IP address of one host", a)
	}
	return nil
}

func isName(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool {
		return !((r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9') || r == '.' || r == '-' || r == '_')
	})
}

// IsWildcard reports whether a stands for all of a machine's interfaces, like "0.0.0.0:7000" or ":7000".
func IsWildcard(a string) bool {
	host, _, err := net.SplitHostPort(a)
	return err == nil && (host == "" || ipOf(host).IsUnspecified())
}

// IsLoopback reports whether only this machine can reach a.
func IsLoopback(a string) bool {
	host, _, err := net.SplitHostPort(a)
	return err == nil && (strings.EqualFold(host, "localhost") || ipOf(host).IsLoopback())
}

// ipOf returns the zero Addr for a host name.
func ipOf(host string) netip.Addr {
	ip, _ := netip.ParseAddr(host)
	return ip.Unmap().WithZone("")
}

// Same reports whether a and b are spellings of one address. It resolves no names other than localhost.
func Same(a, b string) bool { return canonical(a) == canonical(b) }

func canonical(a string) string {
	host, port, err := net.SplitHostPort(a)
	if err != nil {
		return a
	}
	host = strings.TrimSuffix(strings.ToLower(host), ".")
	if host == "localhost" {
		host = "127.0.0.1"
	} else if ip, err := netip.ParseAddr(host); err == nil {
		host = ip.Unmap().String()
	}
	return net.JoinHostPort(host, strings.TrimLeft(port, "0"))
}
