package main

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

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kvserver"
)

const (
	// joinTime is how long a replica tries to become a member, and joinPause how long it waits between two attempts at most.
	joinTime  = 5 * time.Minute
	joinPause = 5 * time.Second
)

// join has the cluster take in a replica that knows no members yet. It needs them to answer, so it may take a while.
func (p *process) join(ctx context.Context, at string, self kvserver.Member, creds *credentials, token string, logger *slog.Logger) error {
	s, err := p.replica.Status(ctx)
	if err != nil || len(s.Configuration.Voters) > 0 {
		return cmp.Or(p.replica.Err(), err)
	}
	config := client.Config{Addresses: strings.Split(at, ","), Token: token}
	if creds != nil {
		config.TLS = creds.clients()
	}
	c, err := client.New(config)
	if err != nil {
		return err
	}
	body, err := json.Marshal(self)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTime)
	defer cancel()
	go func() {
		select {
		case <-p.replica.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, joinPause) {
		_, err := c.Call(ctx, http.MethodPost, "/v1/members", body)
		var refused *client.Error
		switch {
		case p.replica.Err() != nil:
			return p.replica.Err()
		case err == nil:
			logger.Info("this replica has joined the cluster", "at", at)
			return nil
		case errors.As(err, &refused) && refused.Code != "refused" && refused.Applied == "no", ctx.Err() != nil:
			return fmt.Errorf("the cluster at %s, which must be addresses for clients, does not take this replica in: %w", at, err)
		}
		logger.Warn("not a member yet", "at", at, "error", err)
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}
