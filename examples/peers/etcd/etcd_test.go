package etcd

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
)

const keys = 8

// TestEtcd checks, through gRPC, that reads and writes are linearizable, that watches deliver the same change for each
// revision and skip none, and that each member serves writes after the last fault.
func TestEtcd(t *testing.T) {
	wal.SegmentSizeBytes = 64 << 10 // so that a run fills several segments
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		w.AllowExits() // it may panic on purpose at a disk error
		changes := map[int64]string{}
		for _, name := range []string{"a", "b", "c"} {
			w.Machine(name, func(dir string) error { return serve(w, name, dir) })
			etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{name + ":2379"}})
			if err != nil {
				panic(err)
			}
			c := &client{w: w, etcd: etcd, changes: changes}
			w.Repeat(200*time.Millisecond, c.write)
			w.Repeat(200*time.Millisecond, c.read)
			w.Repeat(time.Second, c.watch)
			w.Repeat(20*time.Second, c.compact)
			w.Eventually("a write succeeds at "+name, c.write)
		}
	})
}

func serve(w *progsim.World, name, dir string) error {
	urls := func(host string) []url.URL { return []url.URL{{Scheme: "http", Host: host}} }
	config := embed.NewConfig()
	config.Name, config.Dir, config.InitialCluster = name, dir, "a=http://a:2380,b=http://b:2380,c=http://c:2380"
	config.ListenPeerUrls, config.AdvertisePeerUrls = urls("0.0.0.0:2380"), urls(name+":2380")
	config.ListenClientUrls, config.AdvertiseClientUrls = urls("0.0.0.0:2379"), urls(name+":2379")
	config.SnapshotCount, config.SnapshotCatchUpEntries = 50, 10
	member, err := embed.StartEtcd(config)
	if err != nil {
		return err
	}
	w.OnShutdown(member.Close)
	return nil
}

// client makes requests at one member, and records them.
type client struct {
	w       *progsim.World
	etcd    *clientv3.Client
	changes map[int64]string // by revision, shared by all clients
	watched int64            // the revision of the latest event, or 0
}

func (c *client) write(ctx context.Context) error {
	key := strconv.Itoa(rand.IntN(keys))
	call := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: strconv.Itoa(rand.Int())}
	return c.w.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		response, err := c.etcd.Put(ctx, key, call.A)
		if err == nil {
			c.observe(response.Header.Revision, key+"="+call.A)
		}
		return linearizability.Done(true), err
	})
}

func (c *client) read(ctx context.Context) error {
	key := strconv.Itoa(rand.IntN(keys))
	call := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	return c.w.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		response, err := c.etcd.Get(ctx, key)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", progsim.ErrRefused, err)
		} else if len(response.Kvs) == 0 {
			return linearizability.Found("", false), nil
		}
		return linearizability.Found(string(response.Kvs[0].Value), true), nil
	})
}

// watch follows all keys from the latest event until ctx is done. Every revision is one Put.
func (c *client) watch(ctx context.Context) error {
	for response := range c.etcd.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(c.watched+1)) {
		if response.CompactRevision != 0 {
			c.watched = response.CompactRevision - 1
		}
		if err := response.Err(); err != nil {
			return err
		}
		for _, e := range response.Events {
			if e.Kv.ModRevision != max(c.watched, 1)+1 { // the empty store has revision 1
				c.w.Failf("Watch Order", "revision %d follows %d", e.Kv.ModRevision, c.watched)
			}
			c.watched = e.Kv.ModRevision
			c.observe(c.watched, fmt.Sprintf("%s=%s", e.Kv.Key, e.Kv.Value))
		}
	}
	return nil
}

func (c *client) compact(ctx context.Context) error {
	_, err := c.etcd.Compact(ctx, c.watched)
	return err
}

func (c *client) observe(revision int64, change string) {
	if other, ok := c.changes[revision]; ok && other != change {
		c.w.Failf("Agreement", "revision %d is %s here, and %s elsewhere", revision, change, other)
	}
	c.changes[revision] = change
}
