package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// StatusError reports that the store executed a command, and the command failed without changing anything. Status gives
// the reason, such as [kv.StatusNotFound] or [kv.StatusConflict].
type StatusError struct{ kv.Reply }

// Error describes Status.
func (e *StatusError) Error() string { return "client: " + e.Status.String() }

// Err returns nil if the command succeeded, and otherwise a *[StatusError]. If an earlier copy of the command may have
// been applied, the error also matches [ErrUnknown].
func (r *Reply) Err() error {
	if r.Status == kv.StatusOK {
		return nil
	}
	err := error(&StatusError{r.Reply})
	if r.Status.Unknown() {
		err = fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	return err
}

// ok turns a failed command into an error.
func ok(r Reply, err error) (Reply, error) {
	if err == nil {
		err = r.Err()
	}
	return r, err
}

// Get returns a key's value and version, with a linearizable read. If the key does not exist, Get returns a
// *[StatusError] with [kv.StatusNotFound].
func (c *Client) Get(ctx context.Context, key string) (value []byte, version uint64, err error) {
	r, err := ok(c.Do(ctx, &kv.Command{Op: kv.OpGet, Key: []byte(key)}))
	return r.Value, r.Version, err
}

// Put sets a key, and returns its new version. It removes any time to live.
func (c *Client) Put(ctx context.Context, key string, value []byte) (version uint64, err error) {
	r, err := ok(c.Do(ctx, &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: value}))
	return r.Version, err
}

// PutFor is like [Client.Put], but the key expires. It lives for at least ttl, which must be positive.
func (c *Client) PutFor(ctx context.Context, key string, value []byte, ttl time.Duration) (version uint64, err error) {
	if ttl <= 0 {
		return 0, kv.ErrBadCommand
	}
	r, err := ok(c.DoFor(ctx, &kv.Command{Op: kv.OpPut, Key: []byte(key), Value: value}, ttl))
	return r.Version, err
}

// Expire sets the time to live of an existing key, counted from now. A ttl of zero makes the key permanent.
func (c *Client) Expire(ctx context.Context, key string, ttl time.Duration) error {
	_, err := ok(c.DoFor(ctx, &kv.Command{Op: kv.OpExpire, Key: []byte(key)}, ttl))
	return err
}

// PutIf is a compare-and-set: it sets a key only if the key has the given version, and returns the new version. Version
// zero means that the key must not exist.
//
// If the condition does not hold, PutIf returns a *[StatusError] with [kv.StatusConflict], which carries the key's
// current Version and Value.
func (c *Client) PutIf(ctx context.Context, key string, value []byte, version uint64) (uint64, error) {
	r, err := ok(c.Do(ctx, &kv.Command{Op: kv.OpCompareAndSet, Key: []byte(key), Value: value, Version: version}))
	return r.Version, err
}

// Delete removes a key. If the key does not exist, Delete returns a *[StatusError] with [kv.StatusNotFound].
func (c *Client) Delete(ctx context.Context, key string) error {
	_, err := ok(c.Do(ctx, &kv.Command{Op: kv.OpDelete, Key: []byte(key)}))
	return err
}

// Increment atomically adds delta to a key's value, which is a decimal 64-bit integer, and returns the sum. A key that
// does not exist counts as zero.
func (c *Client) Increment(ctx context.Context, key string, delta int64) (int64, error) {
	r, err := ok(c.Do(ctx, &kv.Command{Op: kv.OpIncrement, Key: []byte(key), Delta: delta}))
	return r.Number, err
}

// Leader returns the ID of the leader, as known to the replica that answers.
func (c *Client) Leader(ctx context.Context) (id uint64, err error) {
	body, err := c.Call(ctx, http.MethodGet, "/v1/leader", nil)
	if err != nil {
		return 0, err
	}
	var m kvapi.Member
	err = json.Unmarshal(body, &m)
	return uint64(m.ID), err
}
