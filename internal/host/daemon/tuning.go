package daemon

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/host/connlimit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// tuning holds the flags for snapshots, batches and connections.
type tuning struct {
	snapshotBytes, logMemory, trailingLog cli.Size
	snapshotInterval                      time.Duration
	retainSnapshots                       uint16

	batchBytes, inflightBytes, applyBytes, chunkBytes cli.Size
	inflightMessages                                  uint32

	maxClients uint32
}

func (t *tuning) addFlags(f *pflag.FlagSet) {
	limits := core.DefaultLimits()
	size := func(s *cli.Size, name string, value uint64, usage string) {
		*s = cli.Size(value)
		f.Var(s, name, usage)
	}
	size(&t.snapshotBytes, "snapshot-bytes", 64<<20, "take a snapshot when the log has grown by this `size`")
	f.DurationVar(&t.snapshotInterval, "snapshot-interval", 0, "also take a snapshot after this `duration`, if anything has changed")
	f.Uint16Var(&t.retainSnapshots, "retain-snapshots", 0, "keep this `number` of recent snapshots as backup files in DIR/backups")
	size(&t.trailingLog, "trailing-log-bytes", 1<<20, "keep at least this `size` of log after a snapshot, for followers that return")
	size(&t.logMemory, "log-memory-bytes", 0, "limit the log in memory to this `size` (default: 160MiB or 2.5 times --snapshot-bytes)")
	size(&t.batchBytes, "batch-bytes", limits.MessageBytes, "maximum `size` of the entries in one message to a peer")
	size(&t.inflightBytes, "inflight-bytes", limits.InflightBytes, "maximum `size` of the entries in flight to one peer")
	f.Uint32Var(&t.inflightMessages, "inflight-messages", limits.InflightMessages, "maximum `number` of messages in flight to one peer")
	size(&t.applyBytes, "apply-batch-bytes", limits.ApplyBytes, "maximum `size` of the entries that are applied in one batch")
	size(&t.chunkBytes, "snapshot-chunk-bytes", uint64(limits.ChunkBytes), "`size` of the chunks in which a snapshot is sent")
	f.Uint32Var(&t.maxClients, "max-clients", 0,
		"maximum `number` of client connections (default: what the limit on open files leaves)")
}

// apply validates the flags, and copies them to c.
func (t *tuning) apply(c *server.Config) error {
	for _, s := range []struct {
		flag string
		size cli.Size
	}{{"batch-bytes", t.batchBytes}, {"inflight-bytes", t.inflightBytes}, {"apply-batch-bytes", t.applyBytes},
		{"snapshot-chunk-bytes", t.chunkBytes}} {
		if s.size == 0 || s.size > core.LimitBytesMax {
			return fmt.Errorf("--%s %s: want 1 byte to 255MiB", s.flag, &s.size)
		}
	}
	switch {
	case t.inflightMessages == 0 || t.inflightMessages > 4096:
		return errors.New("--inflight-messages: want 1 to 4096")
	case t.snapshotBytes == 0:
		return errors.New("--snapshot-bytes must be positive")
	case t.snapshotInterval < 0:
		return errors.New("--snapshot-interval must not be negative")
	case t.logMemory != 0 && t.logMemory < 1<<20:
		return errors.New("--log-memory-bytes must be at least 1MiB")
	}
	c.SnapshotBytes, c.SnapshotInterval, c.RetainSnapshots = uint64(t.snapshotBytes), t.snapshotInterval, int(t.retainSnapshots)
	c.LogMemoryBytes, c.Limits = uint64(t.logMemory), core.DefaultLimits()
	l := &c.Limits
	l.TrailingBytes, l.MessageBytes, l.ApplyBytes = uint64(t.trailingLog), uint64(t.batchBytes), uint64(t.applyBytes)
	l.InflightBytes, l.InflightMessages, l.ChunkBytes = uint64(t.inflightBytes), t.inflightMessages, uint32(t.chunkBytes)
	return nil
}

// clientsMax returns the limit on client connections.
func (t *tuning) clientsMax() int {
	if t.maxClients == 0 {
		return connlimit.Max()
	}
	return int(min(uint64(t.maxClients), uint64(connlimit.Max())))
}
