package node

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/bearer"
)

// A replica takes the client addresses of other members from the log, wherever it listens itself.
func TestTokenForOtherReplicas(t *testing.T) {
	tokens := func() []string { return []string{"secret"} }
	for name, c := range map[string]struct {
		node    *Node
		address string
		refused bool
	}{
		"another machine":   {&Node{scheme: "http", tokens: tokens}, "10.0.0.2:8000", true},
		"loopback":          {&Node{scheme: "http", tokens: tokens}, "127.0.0.1:8002", false},
		"TLS":               {&Node{scheme: "https", tokens: tokens}, "10.0.0.2:8000", false},
		"a trusted network": {&Node{scheme: "http", tokens: tokens, trustNetwork: true}, "10.0.0.2:8000", false},
		"no token":          {&Node{scheme: "http"}, "10.0.0.2:8000", false},
	} {
		c.node.transport = &bearer.Transport{Tokens: c.node.tokens}
		q, err := c.node.peerRequest(t.Context(), c.address, "/v1/status")
		switch {
		case (err != nil) != c.refused:
			t.Errorf("%s: got the error %v", name, err)
		case err != nil && !strings.Contains(err.Error(), "--insecure-open-to-everybody"):
			t.Errorf("%s: the error has no remedy: %v", name, err)
		case err == nil && (q.Header.Get("Authorization") != "") != c.node.NeedsToken():
			t.Errorf("%s: the headers are %v", name, q.Header)
		}
	}
}
