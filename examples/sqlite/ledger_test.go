package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

// patience is how long a test waits for something that must happen.
const patience = 10 * time.Minute

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestLedger(t *testing.T) {
	c, _ := servicetest.Start(t, ledger)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	must(Deposit.Call(ctx, c, Payment{To: "ann", Amount: 10}))
	id := must(Transfer.Call(ctx, c, Payment{From: "ann", To: "bob", Amount: 7, Receipt: []byte("rent")}))
	for amount, want := range map[int64]error{4: ErrFunds, 0: ErrAmount, -1: ErrAmount, amountMax + 1: ErrAmount} {
		if _, err := Transfer.Call(ctx, c, Payment{From: "ann", To: "bob", Amount: amount}); !errors.Is(err, want) {
			t.Errorf("a transfer of %d: %v, want %v", amount, err, want)
		}
	}
	if receipt := must(Receipt.Call(ctx, c, int64(id))); string(receipt) != "rent" {
		t.Errorf("the receipt is %q", receipt)
	}
	if _, err := Receipt.Call(ctx, c, int64(id)+1); !errors.Is(err, ErrNotFound) {
		t.Errorf("the receipt of no transfer: %v", err)
	}
	want := Totals{Balances: 10, Transfers: 1, Transferred: 7, ReceiptBytes: 4}
	if got, bob := must(Audit.Call(ctx, c, struct{}{})), must(Balance.Call(ctx, c, "bob")); got != want || bob != 7 {
		t.Errorf("the totals are %+v, and bob has %d; want %+v and 7", got, bob, want)
	}
}

func TestSimulate(t *testing.T) {
	deposits := servicetest.Arguments(Deposit, func(r *rand.Rand) Payment {
		return Payment{To: string(rune('a' + r.IntN(4))), Amount: 1 + r.Int64N(100)}
	})
	servicetest.Simulate(t, ledger, servicetest.Options[Ledger]{Seeds: 1, Arguments: []servicetest.Generator{deposits}})
}

// A snapshot is the main file, so commits must not reach that file until the snapshot is closed.
func TestSnapshotIsUnaffectedByCommits(t *testing.T) {
	open := func(dir string) *Ledger {
		l := must(openLedger(dir))
		t.Cleanup(func() { _ = l.Close() })
		return l
	}
	deposit := func(l *Ledger, record string) {
		must(l.deposit(service.Entry{}, Payment{To: "ann", Amount: 1}))
		must(0, l.Commit([]byte(record)))
	}
	want := func(l *Ledger, balance int64, record string) {
		t.Helper()
		if got, has := must(l.balance("ann")), must(l.Committed()); got != balance || string(has) != record {
			t.Errorf("the balance is %d at %q, want %d at %q", got, has, balance, record)
		}
	}
	dir := filepath.Join(t.TempDir(), "a ?#% directory")
	must(0, os.Mkdir(dir, 0o700))
	source, target := open(dir), open(t.TempDir())
	deposit(source, "first")
	snapshot, digest := source.Snapshot(), source.Digest()
	deposit(source, "second")
	var data bytes.Buffer
	must(snapshot.WriteTo(&data))

	must(source.deposit(service.Entry{}, Payment{To: "ann", Amount: 1}))
	crashed := t.TempDir()
	must(0, os.CopyFS(crashed, os.DirFS(dir)))
	want(open(crashed), 2, "second")
	must(0, snapshot.(io.Closer).Close())

	must(target.deposit(service.Entry{}, Payment{To: "ann", Amount: 50}))
	must(0, target.Restore(&data))
	want(target, 1, "first")
	if target.Digest() != digest {
		t.Error("the restored digest differs")
	}
	must(0, target.Restore(new(bytes.Buffer)))
	want(target, 0, "")
}
