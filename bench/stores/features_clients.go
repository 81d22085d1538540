package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// featureClient has each store's usual recipes.
type featureClient interface {
	// watch calls each for all past and future changes of a key, until ctx is done.
	watch(ctx context.Context, key string, each func()) error
	lock(ctx context.Context) (unlock func() error, err error)
	// waiters returns how many clients wait for the lock, which must be held.
	waiters(ctx context.Context) (int, error)
	// scan reads the keys and values with a prefix, and returns their number.
	scan(ctx context.Context, prefix string) (int, error)
	// transactions returns a function that puts keys if absentKey does not exist. They expire unless ttl is zero.
	transactions(ctx context.Context, ttl time.Duration) (commit func(keys []string) error, err error)
}

const (
	lockName  = "helm"
	lockTTL   = 10 * time.Second
	absentKey = "absent"
	kvdTick   = 10 * time.Millisecond
)

func (c kvdClient) watch(ctx context.Context, key string, each func()) error {
	for _, err := range c.Watch(ctx, client.WatchOptions{Key: key, From: 1}) {
		if err != nil {
			return err
		}
		each()
	}
	return nil
}

func (c etcdClient) watch(ctx context.Context, key string, each func()) error {
	for r := range c.Watch(ctx, key, clientv3.WithRev(1)) {
		if err := r.Err(); err != nil {
			return err
		}
		for range r.Events {
			each()
		}
	}
	return ctx.Err()
}

func (c kvdClient) lock(ctx context.Context) (func() error, error) {
	l, err := c.Lock(ctx, lockName, client.LockOptions{TTL: lockTTL})
	return func() error { return l.Unlock(ctx) }, err
}

// lock leaves the session's lease to expire, because a program would keep its session for the next lock.
func (c etcdClient) lock(ctx context.Context) (func() error, error) {
	s, err := concurrency.NewSession(c.Client, concurrency.WithTTL(int(lockTTL.Seconds())), concurrency.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	m := concurrency.NewMutex(s, lockName)
	return func() error {
		defer s.Orphan()
		return m.Unlock(ctx)
	}, m.Lock(ctx)
}

func (c kvdClient) waiters(ctx context.Context) (int, error) { return c.scan(ctx, kvapi.TicketPrefix) }

func (c etcdClient) waiters(ctx context.Context) (int, error) {
	n, err := c.scan(ctx, lockName+"/")
	return n - 1, err // the holder has a key too
}

func (c kvdClient) scan(ctx context.Context, prefix string) (n int, _ error) {
	page := kv.Command{Op: kv.OpScan, Key: []byte(prefix), End: kv.PrefixEnd([]byte(prefix))}
	for {
		r, err := c.Do(ctx, &page)
		n += len(r.Items)
		if err != nil || !r.More {
			return n, errors.Join(err, r.Err())
		}
		page.Key = kv.NextKey(r.Items[len(r.Items)-1].Key)
	}
}

func (c etcdClient) scan(ctx context.Context, prefix string) (int, error) {
	r, err := c.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

func (c kvdClient) transactions(ctx context.Context, ttl time.Duration) (func([]string) error, error) {
	return func(keys []string) error {
		txn := kv.Command{Op: kv.OpTxn, Conditions: []kv.Condition{{Kind: kv.ConditionAbsent, Key: []byte(absentKey)}}}
		for _, key := range keys {
			txn.Writes = append(txn.Writes, kv.TxnWrite{Op: kv.OpPut, Key: []byte(key), Value: valueAsBytes, TTL: uint64(ttl / kvdTick)})
		}
		r, err := c.Do(ctx, &txn)
		if err != nil {
			return err
		}
		return r.Err()
	}, nil
}

// transactions puts all keys under one lease, which is etcd's cheapest way to let them expire.
func (c etcdClient) transactions(ctx context.Context, ttl time.Duration) (func([]string) error, error) {
	lease := clientv3.NoLease
	if ttl != 0 {
		granted, err := c.Grant(ctx, int64(ttl.Seconds()))
		if err != nil {
			return nil, err
		}
		lease = granted.ID
	}
	return func(keys []string) error {
		var puts []clientv3.Op
		for _, key := range keys {
			puts = append(puts, clientv3.OpPut(key, value, clientv3.WithLease(lease)))
		}
		r, err := c.Txn(ctx).If(clientv3.Compare(clientv3.Version(absentKey), "=", 0)).Then(puts...).Commit()
		if err == nil && !r.Succeeded {
			return errWrongValue
		}
		return err
	}, nil
}
