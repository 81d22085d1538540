// Package origin keeps the pages of other web sites away from an HTTP server. A browser sends their requests from
// inside the user's machine, so listening on loopback alone does not.
package origin

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// SetHeaders tells browsers not to guess the type of a response, and not to load it into a page of another origin.
func SetHeaders(h http.Header) {
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}

var writes http.CrossOriginProtection

// CheckWrite returns an error if q is a write from a page of another origin. It suffices for a server that requires
// authentication, whose credentials a browser may add to such a request.
func CheckWrite(q *http.Request) error { return writes.Check(q) }

// CheckOpen is the check for a server without authentication. It also refuses reads from pages of other origins, though
// not links. On loopback without TLS, it refuses host names other than localhost and those listed, because a site can
// point its own name at 127.0.0.1 (DNS rebinding). The entry "*" allows every name.
func CheckOpen(q *http.Request, hosts []string) error {
	if err := CheckWrite(q); err != nil {
		return err
	}
	if link := q.Header.Get("Sec-Fetch-Mode") == "navigate" && q.Header.Get("Sec-Fetch-Dest") == "document"; !link {
		asWrite := *q
		asWrite.Method = http.MethodPost
		if CheckWrite(&asWrite) != nil {
			return errors.New("a page of another origin may not read from a server that requires no token")
		}
	}
	local, _ := q.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if q.TLS != nil || local == nil || !local.IP.IsLoopback() {
		return nil
	}
	host := hostName(q.Host)
	_, notIP := netip.ParseAddr(host)
	if notIP == nil || host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost") ||
		slices.ContainsFunc(hosts, func(h string) bool { return h == "*" || hostName(h) == host }) {
		return nil
	}
	return fmt.Errorf("the host name %.64q is not served on loopback without a token; use localhost or an IP address, "+
		"or start the server with a token or with --allow-host", host)
}

// hostName returns the canonical host of HOST or HOST:PORT.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}
