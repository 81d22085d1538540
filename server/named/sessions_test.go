package named

import (
	"context"
	"testing"

	"github.com/seaworthy-raft/seaworthy/server"
)

func TestSessionsSurviveARestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var session uint64
	for _, later := range []string{"second", "third"} {
		c := newConfig("a", dir)
		c.Server.Sessions = true
		n := bootstrap(t, c)
		if session == 0 {
			retry(t, n, func(ctx context.Context, s *server.Server) (err error) {
				session, err = s.OpenSession(ctx)
				return err
			})
		}
		first := func(ctx context.Context, s *server.Server) error {
			_, err := s.SubmitOnce(ctx, session, 1, []byte("first"))
			return err
		}
		retry(t, n, first)
		submit(t, n, later)
		retry(t, n, first)
		wantValue(t, later, n)
		check(t, n.Close())
	}
}
