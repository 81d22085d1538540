package nemesis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// veterans are a writer and a watcher that never pause, and so outlive restores and recoveries with their sessions and
// positions. The writer increments a new key each time, so a key's value shows how often its write was applied.
type veterans struct {
	addresses   []string
	credentials *credentials // nil without TLS

	mu       sync.Mutex
	writes   []veteranWrite
	segments [][]uint64 // the versions that each uninterrupted watch has delivered
	forks    []fork
	restores int // begun so far
}

type veteranWrite struct {
	version uint64 // zero: not acknowledged
	refused bool
}

// fork is a restore or a recovery.
type fork struct {
	safe  int    // so many writes had ended before the state was saved; later ones may be lost
	epoch uint64 // the index at which the new history begins
}

const (
	veteranPrefix = "veteran/"
	veteranPause  = 20 * time.Millisecond
	veteranTime   = 3 * time.Second // for one write
)

func veteranKey(k int) string { return fmt.Sprintf("%s%09d", veteranPrefix, k) }

// run returns when ctx is done, or a client is turned away although no backup was restored.
func (v *veterans) run(ctx context.Context) error {
	watched := make(chan error, 1)
	go func() { watched <- v.keep(ctx, v.watch) }()
	return errors.Join(v.keep(ctx, v.write), <-watched)
}

// keep repeats a step with one client, which it replaces only when that reports another cluster.
func (v *veterans) keep(ctx context.Context, step func(context.Context, *client.Client) error) error {
	for replaced := 0; ctx.Err() == nil; replaced++ {
		v.mu.Lock()
		restores := v.restores
		v.mu.Unlock()
		if replaced > restores {
			return fmt.Errorf("a client has met another cluster %d times, after %d restores", replaced, restores)
		}
		c, err := v.credentials.client(client.Config{Addresses: v.addresses, Dial: lossyDial})
		if err != nil {
			return err
		}
		for ctx.Err() == nil && !errors.Is(step(ctx, c), client.ErrOtherCluster) {
			time.Sleep(veteranPause)
		}
		c.Close()
	}
	return nil
}

func (v *veterans) write(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, veteranTime)
	defer cancel()
	r, err := c.Do(ctx, &kv.Command{Op: kv.OpIncrement, Key: []byte(veteranKey(v.ended())), Delta: 1})
	v.mu.Lock()
	defer v.mu.Unlock()
	v.writes = append(v.writes, veteranWrite{version: r.Version, refused: caller.OfError(err) == caller.Refused})
	return err
}

func (v *veterans) watch(ctx context.Context, c *client.Client) (err error) {
	var versions []uint64
	for change, failed := range c.Watch(ctx, client.WatchOptions{Prefix: veteranPrefix}) {
		if err = failed; err == nil {
			versions = append(versions, change.Version)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.segments = append(v.segments, versions)
	return err
}

// ended returns how many writes have ended.
func (v *veterans) ended() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.writes)
}

// note runs f, which records what the operator does.
func (v *veterans) note(f func()) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f()
}

// stored returns the values of the writer's keys.
func (v *veterans) stored(ctx context.Context, c *client.Client) (map[string]string, error) {
	values := map[string]string{}
	scan := &kv.Command{Op: kv.OpScan, Key: []byte(veteranPrefix), End: kv.PrefixEnd([]byte(veteranPrefix))}
	for {
		r, err := c.Do(ctx, scan)
		for _, it := range r.Items {
			values[string(it.Key)], scan.Key = string(it.Value), kv.NextKey(it.Key)
		}
		if err != nil || !r.More {
			return values, err
		}
	}
}

// check compares what the veterans have seen with the final values. Call it after run has returned.
func (v *veterans) check(values map[string]string) error {
	var acknowledged []uint64
	for k, w := range v.writes {
		value, exists := values[veteranKey(k)]
		mayBeLost := slices.ContainsFunc(v.forks, func(f fork) bool { return k >= f.safe && w.version < f.epoch })
		switch {
		case exists && (value != "1" || w.refused):
			return fmt.Errorf("%s was applied %s times; refused: %t", veteranKey(k), value, w.refused)
		case w.version == 0:
			continue
		case !exists && !mayBeLost:
			return fmt.Errorf("%s was acknowledged with version %d, and is lost", veteranKey(k), w.version)
		case len(acknowledged) > 0 && w.version <= acknowledged[len(acknowledged)-1]:
			return fmt.Errorf("version %d was issued after version %d", w.version, acknowledged[len(acknowledged)-1])
		}
		acknowledged = append(acknowledged, w.version)
	}
	for _, seen := range v.segments {
		if err := v.checkWatch(seen, acknowledged); err != nil {
			return err
		}
	}
	return nil
}

func (v *veterans) checkWatch(seen, acknowledged []uint64) error {
	if len(seen) == 0 {
		return nil
	}
	first, last := seen[0], seen[len(seen)-1]
	for i := range seen[1:] {
		if seen[i+1] <= seen[i] {
			return fmt.Errorf("a watch has delivered version %d after version %d", seen[i+1], seen[i])
		}
	}
	if slices.ContainsFunc(v.forks, func(f fork) bool { return first < f.epoch && f.epoch < last }) {
		return fmt.Errorf("a watch has continued from version %d into another history, up to version %d, without an error",
			first, last)
	}
	for _, version := range acknowledged {
		if _, found := slices.BinarySearch(seen, version); !found && first < version && version < last {
			return fmt.Errorf("a watch has skipped version %d", version)
		}
	}
	return nil
}
