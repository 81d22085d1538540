package store

import (
	"context"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// wideVersion is the cluster version from which the log may hold wide transactions, counts and claims.
const wideVersion = 4

// ErrNotWide means that the cluster version does not allow a wide transaction yet.
var ErrNotWide = node.NewError("too_large", "a write may have 128 keys until every replica is upgraded to cluster version 4")

// IsWide reports whether a transaction has so many parts that it needs kv.Command.Wide.
func IsWide(c *kv.Command) bool {
	return len(c.Reads) > kv.TxnReadsMax || len(c.Conditions) > kv.TxnConditionsMax || len(c.Writes) > kv.TxnWritesMax
}

// RequireWide returns ErrNotWide unless the log may hold kv.Command.Wide and kv.Command.Count.
func (s *Service) RequireWide(ctx context.Context) error {
	version, err := s.version(ctx, wideVersion)
	if err == nil && version < wideVersion {
		return ErrNotWide
	}
	return err
}

// AllowsClaims reports whether this replica knows that the log may hold kv.Command.Claim.
func (s *Service) AllowsClaims() bool { return s.Server.Version().Cluster >= wideVersion }
