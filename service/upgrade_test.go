package service_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

func TestBank(t *testing.T) {
	servicetest.Simulate(t, Service, servicetest.Options[Bank]{
		Seeds: 3,
		Invariant: func(b *Bank) error {
			var total int64
			for _, balance := range b.Balances {
				total += balance
			}
			if total != 1_000_000 {
				return fmt.Errorf("the bank has %d", total)
			}
			return nil
		},
	})
}

func TestBankSchema(t *testing.T) {
	servicetest.Schema(t, Service, "testdata/schema.json")
}

// BankV2 can freeze accounts.
type BankV2 struct {
	Bank
	Frozen map[string]bool
}

func (b *BankV2) Upgrade(e service.Entry) {
	if e.Version == 2 {
		b.Frozen = map[string]bool{}
	}
}

func (b *BankV2) Freeze(_ service.Entry, account string) (struct{}, error) {
	b.Frozen[account] = true
	return struct{}{}, nil
}

func (b *BankV2) Pay(e service.Entry, p Payment) (int64, error) {
	if e.Version >= 2 && b.Frozen[p.From] {
		return 0, errors.New("the account is frozen")
	}
	return b.Bank.Pay(e, p)
}

var (
	ServiceV2 = &service.Service[BankV2]{Name: "bank", Version: 2, New: func() *BankV2 { return &BankV2{Bank: *NewBank()} }}
	Freeze    = service.Command(ServiceV2, "freeze", (*BankV2).Freeze).Since(2)
	_         = service.Command(ServiceV2, "pay", (*BankV2).Pay)
	_         = service.Query(ServiceV2, "balance", (*BankV2).Balance)
)

func TestBankUpgrade(t *testing.T) {
	servicetest.Upgrade(t, Service, ServiceV2, servicetest.Options[BankV2]{Seeds: 3})
}

// A new build takes over the data and raises the version, and the old build then refuses to start.
func TestOldBuildIsRefused(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	l := newLone(t)
	stop := l.start(Service.Run)
	must(Pay.Call(t.Context(), l.client, Payment{"mint", "ada", 5}))
	l.want("200", "POST /v1/snapshot", "")
	stop()
	stop = l.start(ServiceV2.Run)
	eventually(t, "the upgrade", func() bool {
		_, err := Freeze.Call(t.Context(), l.client, "ada")
		return err == nil
	})
	l.want("frozen", "POST /v1/call/pay", `{"from":"ada","amount":1}`)
	l.want("200 5", "POST /v1/call/balance", `"ada"`)
	for want, join := range map[string]struct {
		run  runFunc
		tick string
	}{"supports only version 1": {Service.Run, "10ms"}, "its tick is 10ms": {ServiceV2.Run, "20ms"}} {
		var out strings.Builder
		other := newLone(t)
		if code := join.run(t.Context(), []string{"start", "--id=2", "--dir", other.dir + "/data", "--join", l.web, "--tick", join.tick,
			"--member=2=" + other.peers + "," + other.web, "--token-file", l.dir + "/token", "--log-level=error"}, &out, &out); code != 1 ||
			!strings.Contains(out.String(), want) {
			t.Errorf("a replica that does not fit: exit code %d: %s", code, &out)
		}
	}
	backup := must(os.Create(l.dir + "/backup"))
	admin := must(client.New(client.Config{Addresses: []string{l.web}, Token: token}))
	defer admin.Close()
	eventually(t, "a backup", func() bool {
		_, err := admin.Backup(t.Context(), backup)
		return err == nil
	})
	stop()
	member := "--member=1=" + l.peers + "," + l.web
	restore := []string{"restore", backup.Name(), "--dir", l.dir + "/restored", "--cluster=bank-2", member}
	flagged, other := *Service, &service.Service[struct{ Seats []int }]{Name: "office", Version: 2}
	flagged.Flags = flags
	for want, run := range map[string]runFunc{"version 2": Service.Run, "supports only 1": flagged.Run, "Balances": other.Run,
		"run a newer build": newFileSum(new(atomic.Int64)).Run} {
		var out strings.Builder
		code := run(t.Context(), restore, &out, &out)
		if left, _ := os.ReadDir(l.dir + "/restored"); code != 3 || !strings.Contains(out.String(), want) || len(left) > 0 {
			t.Errorf("a backup that does not fit: exit code %d, files %v: %s", code, left, &out)
		}
	}
	if err := backup.Close(); err != nil || ServiceV2.Run(t.Context(), restore, t.Output(), t.Output()) != 0 {
		t.Fatal("the backup cannot be restored", err)
	}
	for dir, cluster := range map[string]string{"/data": "bank", "/restored": "bank-2"} {
		var out strings.Builder
		code := Service.Run(t.Context(), []string{"start", "--id=1", "--dir", l.dir + dir, "--cluster", cluster, member}, &out, &out)
		if code != 3 || !strings.Contains(out.String(), "version 2") {
			t.Errorf("%s: exit code %d: %s", dir, code, &out)
		}
	}
}
