package multiraft

import (
	"testing"

	"github.com/seaworthy-raft/seaworthy/server"
)

func TestSessionsMoveWithTheirGroup(t *testing.T) {
	t.Parallel()
	simulate(t, 4, func(w *world) {
		w.configure = func(_ *node, _ string, c *server.Config) error {
			c.Sessions = true
			return nil
		}
		group := w.create(1, 0, 1, 2)[0]
		first := w.replica(w.nodes[0], group)
		session, err := first.OpenSession(w.ctx())
		w.must(err)
		_, err = first.SubmitOnce(w.ctx(), session, 1, nil)
		w.must(err)

		w.must(w.nodes[1].Move(w.ctx(), group, w.nodes[0].address, w.nodes[3].address))
		w.lead(w.nodes[3], group)
		_, err = w.replica(w.nodes[3], group).SubmitOnce(w.ctx(), session, 1, nil)
		w.must(err)
		w.counts(w.nodes[3], group, 2) // create has submitted the other command
	})
}
