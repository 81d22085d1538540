package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/failover"
	"github.com/seaworthy-raft/seaworthy/internal/node"
)

const (
	// joinTimeout is how long a replica tries to join, and joinBackoffMax the longest pause between attempts.
	joinTimeout    = 5 * time.Minute
	joinBackoffMax = 5 * time.Second
)

// join asks the cluster to add this replica, unless the replica already has a configuration. It retries until the
// cluster answers.
func (p *Process) join(ctx context.Context, self node.Member, addresses []string, logger *slog.Logger) error {
	s, err := p.Replica.Status(ctx)
	if err != nil || len(s.Configuration.Voters) > 0 {
		return cmp.Or(p.Replica.Err(), err)
	}
	at := strings.Join(addresses, ",")
	c, err := p.setup.client(addresses...)
	if err != nil {
		return err
	}
	defer c.Close()
	body, err := json.Marshal(self)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	go func() {
		select {
		case <-p.Replica.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, joinBackoffMax) {
		_, err := c.Call(ctx, http.MethodPost, "/v1/members", body) // after a failure, it tries another address first
		var refused *failover.Error
		switch {
		case p.Replica.Err() != nil:
			return p.Replica.Err()
		case err == nil:
			logger.Info("this replica has joined the cluster", "at", at)
			return nil
		case errors.Is(err, failover.ErrOtherCluster):
			return fmt.Errorf("cannot join the cluster at %s: it is not the one that --cluster names; "+
				"check --join, or correct --cluster and start again with an empty --dir: %w", at, err)
		case errors.As(err, &refused) && refused.Code != "refused" && refused.Applied == "no", ctx.Err() != nil:
			return fmt.Errorf("cannot join the cluster at %s (--join takes client addresses): %w", at, err)
		}
		logger.Warn("not a member yet; --join needs the client addresses of running replicas", "at", at, "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}
