package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const (
	deletePipeline = 500                  // commands, while the store is filled
	deleteDelay    = time.Second          // from the start of a measurement to the deletion
	writePause     = 2 * time.Millisecond // between the measured writes
)

// deleteKeys measures the writes of one client, before and while one request deletes all other keys of a lone replica.
func (l *lab) deleteKeys(ctx context.Context) (string, error) {
	if l.duration <= deleteDelay {
		return "", fmt.Errorf("want a -time of more than %v, after which the deletion begins", deleteDelay)
	}
	table := report.Table{{"engine", "time", "writes", "slowest write, ms", "disk afterwards, MiB"}}
	for _, engine := range []string{"btree", "bbolt"} {
		if err := l.deleteFrom(ctx, engine, &table); err != nil {
			return "", fmt.Errorf("%s: %w", engine, err)
		}
	}
	return table.Markdown(2), nil
}

func (l *lab) deleteFrom(ctx context.Context, engine string, table *report.Table) error {
	c, err := l.startKvd(ctx, 1, "--engine="+engine)
	if err != nil {
		return err
	}
	defer c.stop()
	server := c.Cluster[0]

	if err := runWriters(ctx, server.Redis, 1, new(longest), func(w *writer) (err error) {
		for first := 0; first < l.keys && err == nil; first += deletePipeline {
			err = w.set(first, min(first+deletePipeline, l.keys), appendOldSet)
		}
		return err
	}); err != nil {
		return err
	}

	measure := func(when string) error {
		writes, millis, err := l.writeAlone(ctx, server)
		table.Add(engine, when, report.Thousands(writes), report.Thousands(millis),
			report.Thousands(diskMiB(server.Data)))
		return err
	}
	if err := measure("before the deletion"); err != nil {
		return err
	}

	deleted := make(chan error, 1)
	go func() {
		ctxtime.Sleep(ctx, deleteDelay)
		reply, err := callPatiently(ctx, server, http.MethodDelete, "/v1/scan?prefix=old/", "")
		progress("%s, deletion: %s", engine, reply)
		deleted <- err
	}()
	return errors.Join(measure("during and after it"), <-deleted)
}

// writeAlone overwrites one key for l.duration. It returns the number of writes, and the time of the slowest.
func (l *lab) writeAlone(ctx context.Context, server *procs.Replica) (writes int, millis float64, err error) {
	var slowest longest
	err = runWriters(ctx, server.Redis, 1, &slowest, func(w *writer) error {
		for begin := time.Now(); time.Since(begin) < l.duration; writes++ {
			if err := w.set(0, 1, appendOtherSet); err != nil {
				return err
			}
			time.Sleep(writePause)
		}
		return nil
	})
	return writes, slowest.millis(), err
}

func appendOtherSet(dst []byte, _ int) []byte { return append(dst, "SET other x\r\n"...) }

// appendOldSet appends the command that sets the i-th key to 100 random hexadecimal digits.
func appendOldSet(dst []byte, i int) []byte {
	var random [50]byte
	_, _ = rand.Read(random[:]) // it never fails
	return fmt.Appendf(dst, "SET old/%09d %x\r\n", i, random)
}
