package programs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// StoreClient uses the keys of kvd as registers.
type StoreClient struct{ client *client.Client }

// NewStoreClient returns a client of the replicas at some client addresses.
func NewStoreClient(addresses ...string) (*StoreClient, error) {
	c, err := client.New(client.Config{Addresses: addresses})
	return &StoreClient{c}, err
}

var storeOps = map[string]kv.Op{
	Read: kv.OpGet, Write: kv.OpPut, Append: kv.OpAppend, Delete: kv.OpDelete, Create: kv.OpPutIfAbsent,
}

// distantTTL outlasts every run.
const distantTTL = 24 * time.Hour

// Do executes an operation, in one of the forms that the store has for it.
func (c *StoreClient) Do(ctx context.Context, op, key, value string) (string, bool, error) {
	command := &kv.Command{Op: storeOps[op], Key: []byte(key), Value: []byte(value)}
	var ttl time.Duration
	otherForm := rand.N(3) == 0
	switch {
	case otherForm && (op == Write || op == Append || op == Delete):
		write := kv.TxnWrite{Op: command.Op, Key: command.Key, Value: command.Value}
		command = &kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{write}}
	case otherForm && op == Create:
		command.Op = kv.OpCompareAndSet // with version 0
	case op == Write && rand.N(2) == 0:
		ttl = distantTTL
	}

	reply, err := c.client.DoFor(ctx, command, ttl)
	switch {
	case err != nil:
		return "", false, classify(err, client.ErrUnknown)
	case reply.Status == kv.StatusOK && op == Read:
		return string(reply.Value), true, nil
	case reply.Status == kv.StatusOK:
		return "", true, nil
	case reply.Status == kv.StatusNotFound || reply.Status == kv.StatusConflict:
		return "", op == Delete, nil
	}
	return "", false, reply.Err()
}

// Dump returns all keys, with their versions and deadlines, from the state of the replica that answers.
func (c *StoreClient) Dump(ctx context.Context) (string, error) {
	reply, err := c.client.Read(ctx, &kv.Command{Op: kv.OpScan}, client.ReadOptions{Consistency: "stale"})
	if err != nil {
		return "", err
	}

	var text []byte
	for _, item := range reply.Items {
		text = fmt.Appendf(text, "%s=%q version %d deadline %d\n", item.Key, item.Value, item.Version, item.Deadline)
	}
	return string(text), reply.Err()
}
