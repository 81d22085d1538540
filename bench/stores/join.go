package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/report"
	"github.com/seaworthy-raft/seaworthy/internal/host/system/ctxtime"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

const (
	largeValueBytes = 256 << 10
	noiseBytes      = 16 << 10 // of each value; the rest compresses well, to spare the disk
	largeWriters    = 8
	steadyWrites    = 40 // per second, during the join
	pollPause       = 500 * time.Millisecond
	// traceHeap makes a Go program log each garbage collection.
	traceHeap = "GODEBUG=gctrace=1"
)

// largeStore is a lone replica on bbolt, and a member that joins it.
type largeStore struct {
	*lab
	leader, member *procs.Replica
	noise          []byte
	heaps          report.Table // has a row for each step
}

// join adds a member to a large store under steady writes. It then restarts the store with a long log, and runs the
// offline commands on that.
func (l *lab) join(ctx context.Context) (string, error) {
	c, err := l.newCluster(2)
	if err != nil {
		return "", err
	}
	defer c.stop()
	s := &largeStore{lab: l, leader: c.Cluster[0], member: c.Cluster[1], noise: make([]byte, noiseBytes)}
	_, _ = rand.Read(s.noise) // it never fails
	s.heaps.Add("step", "live heap, MiB", "whole heap, MiB", "disk afterwards, MiB")

	if err := s.launch(ctx, s.leader); err != nil {
		return "", err
	}
	if err := s.putAll(ctx, l.keys); err != nil {
		return "", err
	}
	joined, err := s.joinUnderWrites(ctx)
	if err != nil {
		return "", err
	}
	if err := s.runOffline(ctx); err != nil {
		return "", err
	}
	return joined.Markdown(0) + "\n" + s.heaps.Markdown(1), nil
}

// launch starts a replica with an empty output, and waits until it is ready.
func (s *largeStore) launch(ctx context.Context, r *procs.Replica, flags ...string) error {
	procs.Cluster{r}.Found(s.kvd, append(flags, "--engine=bbolt")...)
	r.Env = []string{traceHeap}
	if err := errors.Join(os.RemoveAll(r.Log), r.Start()); err != nil {
		return err
	}
	return await(ctx, r, func(ctx context.Context) (bool, error) { return procs.Cluster{r}.Ready(ctx), nil })
}

// await polls until done returns true. It fails if r exits, or after clientTimeout.
func await(ctx context.Context, r *procs.Replica, done func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	for ; ; ctxtime.Sleep(ctx, pollPause) {
		ok, err := done(ctx)
		_, exited := resourcesOf(r.PID())
		if err := errors.Join(err, exited, ctx.Err()); err != nil {
			return fmt.Errorf("%w\n%s", err, procs.Cluster{r}.Output())
		}
		if ok {
			return nil
		}
	}
}

func (s *largeStore) path(key int) string { return fmt.Sprintf("/v1/kv/%05d", key) }

func (s *largeStore) value(key int) string {
	at := key % noiseBytes
	return string(s.noise[at:]) + string(s.noise[:at]) + strings.Repeat("x", largeValueBytes-noiseBytes)
}

func (s *largeStore) put(ctx context.Context, key int) error {
	_, err := callPatiently(ctx, s.leader, http.MethodPut, s.path(key), s.value(key))
	return err
}

// putAll writes the first keys.
func (s *largeStore) putAll(ctx context.Context, keys int) error {
	return runCallers(ctx, largeWriters, func(ctx context.Context, caller int) (err error) {
		for key := caller; key < keys && err == nil; key += largeWriters {
			err = s.put(ctx, key)
		}
		return err
	})
}

// joinUnderWrites starts the member, and measures until it is at most a second of writes behind.
func (s *largeStore) joinUnderWrites(ctx context.Context) (report.Table, error) {
	filled := len(s.leader.Output())
	joining, joined := context.WithCancel(ctx)
	defer joined()

	var next, writes atomic.Int64
	var slowest longest
	var mu sync.Mutex
	snapshots := map[string]bool{} // the files that the member has received
	written := make(chan error, 1)
	begin := time.Now()
	go func() {
		written <- runCallers(ctx, largeWriters, func(ctx context.Context, _ int) error {
			for {
				n := int(next.Add(1)) - 1
				ctxtime.Sleep(joining, time.Duration(n)*time.Second/steadyWrites-time.Since(begin))
				if joining.Err() != nil {
					return nil
				}
				sent := time.Now()
				if err := s.put(ctx, n%s.keys); err != nil {
					return err
				}
				slowest.note(time.Since(sent))
				writes.Add(1)

				mu.Lock()
				s.noteSnapshots(snapshots)
				mu.Unlock()
			}
		})
	}()

	err := s.catchUp(ctx)
	joined()
	if err := errors.Join(err, <-written); err != nil {
		return nil, err
	}
	took := time.Since(begin)
	if err := s.checkMember(ctx); err != nil {
		return nil, err
	}

	s.noteHeap("the leader, during the join", s.leader, s.leader.Output()[filled:])
	s.noteHeap("the member, during the join", s.member, s.member.Output())
	table := report.Table{{"store, MiB", "join, s", "written meanwhile, MiB", "slowest write, s", "snapshots sent"}}
	table.Add(report.Thousands(s.keys*largeValueBytes>>20), report.Thousands(took.Seconds()),
		report.Thousands(writes.Load()*largeValueBytes>>20), fmt.Sprintf("%.1f", slowest.millis()/1000),
		report.Thousands(len(snapshots)))
	return table, nil
}

// noteSnapshots adds the member's snapshot files to names. Its own snapshots have no data, and do not count.
func (s *largeStore) noteSnapshots(names map[string]bool) {
	const markerBytesMax = 1 << 20
	files, _ := filepath.Glob(filepath.Join(s.member.Data, "log", "*snapshot*"))
	for _, name := range files {
		if info, err := os.Stat(name); err == nil && info.Size() > markerBytesMax {
			names[name] = true
		}
	}
}

// status is a part of a replica's answer at /v1/status.
type status struct{ Commit, Applied, Keys int }

func statusOf(ctx context.Context, r *procs.Replica) (s status, _ error) {
	text, err := callPatiently(ctx, r, http.MethodGet, "/v1/status", "")
	if err != nil {
		return s, err
	}
	err = json.Unmarshal([]byte(text), &s)
	return s, err
}

func (s *largeStore) catchUp(ctx context.Context) error {
	if err := s.launch(ctx, s.member, "--join="+s.leader.HTTP); err != nil {
		return err
	}
	return await(ctx, s.member, func(ctx context.Context) (bool, error) {
		leader, leaderErr := statusOf(ctx, s.leader)
		member, memberErr := statusOf(ctx, s.member)
		return leader.Commit-member.Applied <= steadyWrites, errors.Join(leaderErr, memberErr)
	})
}

func (s *largeStore) checkMember(ctx context.Context) error {
	member, err := statusOf(ctx, s.member)
	if err != nil {
		return err
	}
	if member.Keys != s.keys {
		return fmt.Errorf("the member has %d of %d keys", member.Keys, s.keys)
	}
	last, err := callPatiently(ctx, s.member, http.MethodGet, s.path(s.keys-1)+"?consistency=stale", "")
	if err == nil && last != s.value(s.keys-1) {
		return errWrongValue
	}
	return err
}

// runOffline lets the leader continue alone. It retains snapshots, so that its log grows to the size of the store.
func (s *largeStore) runOffline(ctx context.Context) error {
	waldump := filepath.Join(filepath.Dir(s.kvd), "waldump")
	snapshotDir := filepath.Join(filepath.Dir(s.leader.Data), "snapshots")

	// Each of these functions does nothing once one has failed.
	var err error
	stop := func(r *procs.Replica) {
		if err == nil {
			err = r.Stop(syscall.SIGTERM)
		}
	}
	run := func(step string, r *procs.Replica, program string, args ...string) {
		if err == nil {
			err = s.runCommand(step, r, exec.CommandContext(ctx, program, args...))
		}
	}
	restart := func(step string) {
		if err == nil {
			err = s.launch(ctx, s.leader, "--retain-snapshots=1", "--snapshot-dir="+snapshotDir)
			s.noteHeap(step, s.leader, s.leader.Output())
		}
	}
	recoverAndRestart := func() {
		run("`recover`", s.leader, s.kvd, "recover", "--dir="+s.leader.Data, "--accept-lost-writes")
		restart("the start after it")
	}

	stop(s.member)
	stop(s.leader)
	run("`refetch`", s.member, s.kvd, "refetch", "--dir="+s.member.Data)
	recoverAndRestart()
	if err != nil {
		return err
	}

	// Three quarters of the store are too few writes for the next snapshot.
	err = s.putAll(ctx, s.keys*3/4)
	logMiB := report.Thousands(diskMiB(filepath.Join(s.leader.Data, "log")))
	s.noteHeap("writes, up to a log of "+logMiB+" MiB", s.leader, s.leader.Output())

	stop(s.leader)
	restart("a restart")
	stop(s.leader)
	run("`waldump`", s.leader, waldump, s.leader.Data)
	recoverAndRestart()
	return err
}

// runCommand runs an offline command on the data of r.
func (s *largeStore) runCommand(step string, r *procs.Replica, command *exec.Cmd) error {
	var output strings.Builder
	command.Env = append(os.Environ(), traceHeap)
	command.Stderr = &output
	if err := command.Run(); err != nil {
		return fmt.Errorf("%s: %w\n%s", step, err, collection.ReplaceAllString(output.String(), ""))
	}
	s.noteHeap(step, r, output.String())
	return nil
}

// collection matches a line of traceHeap, with the MiB of heap at the end of a collection and the live MiB after it.
var collection = regexp.MustCompile(`gc \d+ @.* \d+->(\d+)->(\d+) MB.*\n`)

// largestHeap returns the most MiB that any collection in a program's output has found.
func largestHeap(output string) (live, whole int) {
	for _, m := range collection.FindAllStringSubmatch(output, -1) {
		before, _ := strconv.Atoi(m[1])
		after, _ := strconv.Atoi(m[2])
		whole = max(whole, before)
		live = max(live, after)
	}
	return live, whole
}

func (s *largeStore) noteHeap(step string, r *procs.Replica, output string) {
	live, whole := largestHeap(output)
	s.heaps.Add(step, report.Thousands(live), report.Thousands(whole), report.Thousands(diskMiB(r.Data)))
}
