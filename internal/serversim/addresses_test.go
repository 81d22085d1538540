package serversim

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"testing"
)

func TestAForeignDialerIsAskedOnlyForDocumentationAddresses(t *testing.T) {
	var w World
	addresses := []string{unusedHost + peerPort}
	for slot := range Slots {
		addresses = append(addresses, ClientAddress(slot), RedisAddress(slot))
	}
	for range 300 { // more than a range of IPv4 has
		addresses = append(addresses, w.NewPeerAddress())
	}

	asked := map[netip.AddrPort]bool{}
	errRecorded := errors.New("this dialer only records")
	record := func(_ context.Context, _, address string) (net.Conn, error) {
		asked[netip.MustParseAddrPort(address)] = true
		return nil, errRecorded
	}
	client := http.Client{Transport: &http.Transport{DialContext: record}}
	for _, address := range addresses {
		if _, err := client.Get("http://" + address); !errors.Is(err, errRecorded) {
			t.Fatal(err)
		}
	}

	if len(asked) != len(addresses) {
		t.Errorf("only %d of %d addresses differ", len(asked), len(addresses))
	}
	reserved := []string{"192.0.2.0/24", "198.51.100.0/24", "203.0.113.0/24", "2001:db8::/32"}
	for a := range asked {
		if !slices.ContainsFunc(reserved, func(r string) bool { return netip.MustParsePrefix(r).Contains(a.Addr()) }) {
			t.Errorf("%v may belong to a real machine", a)
		}
	}
}
