package simtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// ledgerV1 is the build that is in production. It knows nothing about versions.
type ledgerV1 struct{ Balances [4]int }

func (l *ledgerV1) Apply(_, _ uint64, command, reply []byte) []byte {
	op, account := command[0], command[1]%4
	switch op {
	case '+':
		l.Balances[account]++
	case '-':
		l.Balances[account]--
	default:
		return append(reply, "unknown command"...)
	}
	return append(reply, "ok"...)
}

func (l *ledgerV1) Query(query, reply []byte) []byte {
	return fmt.Append(reply, l.Balances[query[0]%4])
}
func (l *ledgerV1) Snapshot() io.WriterTo { return bytes.NewReader(encode(l)) }
func (l *ledgerV1) Digest() uint64        { return hash(encode(l)) }

func (l *ledgerV1) Restore(r io.Reader) error {
	decoder := json.NewDecoder(r)
	decoder.DisallowUnknownFields()
	return decoder.Decode(l)
}

// ledgerV2 adds a command that clears an account, refuses overdrafts, and counts the refusals.
type ledgerV2 struct {
	replica.ClusterVersion
	Balances [4]int
	Refusals int `json:",omitempty"` // so that the old build can read the snapshots of version 1
}

func newLedgerV2() *ledgerV2 { return &ledgerV2{ClusterVersion: replica.ClusterVersion{Supported: 2}} }

func (l *ledgerV2) Apply(_, _ uint64, command, reply []byte) []byte {
	if l.ApplyUpgrade(command) {
		return reply
	}
	op, account := command[0], command[1]%4
	switch {
	case op == '+':
		l.Balances[account]++
	case op == '-' && l.Current >= 2 && l.Balances[account] <= 0:
		l.Refusals++
		return append(reply, "overdraft"...)
	case op == '-':
		l.Balances[account]--
	case op == '0' && l.Current >= 2:
		l.Balances[account] = 0
	default:
		return append(reply, "unknown command"...)
	}
	return append(reply, "ok"...)
}

func (l *ledgerV2) Query(query, reply []byte) []byte {
	return fmt.Append(reply, l.Balances[query[0]%4])
}
func (l *ledgerV2) Snapshot() io.WriterTo { return bytes.NewReader(encode(l)) }
func (l *ledgerV2) Digest() uint64        { return hash(encode(l)) }

func (l *ledgerV2) Restore(r io.Reader) error {
	*l = *newLedgerV2()
	return json.NewDecoder(r).Decode(l)
}

func encode[T ledgerV1 | ledgerV2](ledger *T) []byte {
	text, _ := json.Marshal(ledger) // it has only numbers
	return text
}

func hash(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

func ledgerCommand(r *rand.Rand, _ uint32) []byte {
	return []byte{"++--0"[r.IntN(5)], "abcd"[r.IntN(4)]}
}
func ledgerQuery(r *rand.Rand, _ uint32) []byte { return []byte{"abcd"[r.IntN(4)]} }

func TestUpgradeOfLedger(t *testing.T) {
	simtest.Upgrade(t, simtest.UpgradeSpec{
		Old:     func() replica.StateMachine { return &ledgerV1{} },
		New:     func() replica.StateMachine { return newLedgerV2() },
		Command: ledgerCommand,
		Query:   ledgerQuery,
	})
}
