//go:build progsim

package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"modernc.org/sqlite"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/progsim"
	"github.com/seaworthy-raft/seaworthy/service"
)

// translatedDriver is SQLite translated to Go. The simulation does not see the system calls of C, so with cgo it could
// neither lose their writes nor release their locks.
type translatedDriver struct{ sqlite.Driver }

func (d *translatedDriver) Open(source string) (driver.Conn, error) {
	return d.Driver.Open(source + "&_pragma=locking_mode(EXCLUSIVE)") // it ignores _locking_mode
}

func init() { sql.Register("sqlite3", new(translatedDriver)) }

// TestSimulatedProgram runs main on simulated machines. No acknowledged transfer may be lost, and no money either.
func TestSimulatedProgram(t *testing.T) {
	progsim.Run(t, testsize.Pick(3, 200), func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		for i, host := range []string{"a", "b", "c"} {
			w.Machine(host, func(dir string) error {
				os.Args = []string{"ledger", "start", fmt.Sprint("--id=", i+1), "--dir", dir, "--insecure-open-to-everybody",
					"--member=1=a:7000,a:8000", "--member=2=b:7000,b:8000", "--member=3=c:7000,c:8000",
					"--snapshot-bytes=32KiB", "--trailing-log-bytes=4KiB", "--compare-interval=2s"}
				main()
				return nil
			})
		}

		cluster := must(service.NewClient(client.Config{Addresses: []string{"a:8000", "b:8000", "c:8000"}}))
		must(Deposit.Call(context.Background(), cluster, Payment{To: "bank", Amount: amountMax}))
		b := &simulatedBank{world: w, cluster: cluster}
		w.Repeat(100*time.Millisecond, b.transfer)
		w.Repeat(100*time.Millisecond, b.transfer)
		w.Repeat(time.Second, func(ctx context.Context) error { return b.audit(ctx, cluster) })
		w.Eventually("a transfer succeeds", b.transfer)
		for _, address := range []string{"a:8000", "b:8000", "c:8000"} {
			replica := must(service.NewClient(client.Config{Addresses: []string{address}}))
			w.Eventually(address+" passes an audit", func(ctx context.Context) error { return b.audit(ctx, replica) })
		}
	})
}

// A simulatedBank counts the transfers that have certainly taken effect, and those that may have.
type simulatedBank struct {
	world                  *progsim.World
	cluster                *service.Client
	acknowledged, possible int64
}

func (b *simulatedBank) transfer(ctx context.Context) error {
	b.possible++
	payment := Payment{From: "bank", To: fmt.Sprint("account", rand.N(20)), Amount: 1, Receipt: make([]byte, rand.N(3000))}
	_, err := Transfer.Call(ctx, b.cluster, payment)
	if err == nil {
		b.acknowledged++
	} else if !errors.Is(err, client.ErrUnknown) {
		b.possible--
	}
	return err
}

func (b *simulatedBank) audit(ctx context.Context, at *service.Client) error {
	least := b.acknowledged
	totals, err := Audit.Call(ctx, at, struct{}{})
	if err == nil && (totals.Balances != amountMax || totals.Transfers < least || totals.Transfers > b.possible) {
		b.world.Failf("Totals", "the totals are %+v; want %d to %d transfers, and balances of %d", totals, least, b.possible, amountMax)
	}
	return err
}
