package multiraft

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
)

// serverkit.Admin sends its token in clear text if a server trusts the network. Every group has Config.TrustNetwork, but only because
// its host checks the peers.
func TestGroupLetsNoTokenTravelInClearText(t *testing.T) {
	t.Parallel()
	simulate(t, 1, func(w *world) {
		group := w.create(1, 0)[0]
		if serverenv.EnvOf(w.replica(w.nodes[0], group)).TrustNetwork {
			t.Error("the group's front ends trust the network")
		}
	})
}
