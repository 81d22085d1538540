package serviceload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"reflect"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/damage"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/hardware"
	"github.com/seaworthy-raft/seaworthy/replica"
)

var _ serversim.Corrupter = (*workload)(nil)

// Only a ledger's canary is ever corrupted, and no result depends on it. Each error changes one kind of value, which the
// default digest must notice.
var errorsOfCanary = []func(*Extras){
	func(e *Extras) { e.Previous = new(Position) },
	func(e *Extras) { e.Recent = []int{0} },
	func(e *Extras) { e.Spread[3] = 1 },
	func(e *Extras) { e.Weight = 0.5 },
	func(e *Extras) { e.Odd = true },
	func(e *Extras) { e.Text = "wrong" },
	func(e *Extras) { e.Bytes = []byte{0} },
	func(e *Extras) { e.Address = netip.IPv6Loopback() },
	func(e *Extras) { e.Seen = map[string]int{"": 0} },
}

// resetCanary is a command, which a misled replica executes wrongly.
func (l *Ledger) resetCanary() {
	l.Canary = (Extras{})
	if l.tap.misled.Load() {
		errorsOfCanary[(l.tap.load.world.Plan.Seed+uint64(l.tap.process.Slot))%uint64(len(errorsOfCanary))](&l.Canary)
	}
	l.report()
}

// report tells the world whether the state is wrong.
func (l *Ledger) report() {
	l.tap.process.NoteState(l.tap.damaged.Load() || !reflect.ValueOf(l.Canary).IsZero(), l.Receipt.Entry.Index)
}

// Overwrite implements serversim.Corrupter.
func (l *workload) Overwrite(ctx context.Context, p *serversim.Process) error {
	_, err := l.ops.canary.Call(ctx, l.tapOf(p).local, struct{}{})
	return err
}

// Mislead implements serversim.Corrupter.
func (l *workload) Mislead(p *serversim.Process) (stop func()) {
	t := l.tapOf(p)
	t.misled.Store(true)
	return func() { t.misled.Store(false) }
}

// Diverge implements serversim.Corrupter.
func (l *workload) Diverge(ctx context.Context, p *serversim.Process) error {
	defer l.Mislead(p)()
	if err := errors.Join(l.Overwrite(ctx, p), p.Server.Barrier(ctx)); !p.Quarantined() {
		return err
	}
	return nil
}

// Damage implements serversim.Corrupter. Only Scrub can find the damage.
func (l *workload) Damage(ctx context.Context, p *serversim.Process) error {
	if p.Quarantined() { // by an attempt that has timed out
		return nil
	}
	t := l.tapOf(p)
	return errors.Join(p.Server.State(ctx, func(replica.StateMachine) {
		if ctx.Err() == nil {
			p.Damage.Note(damage.StateDamaged)
			t.damaged.Store(true)
			p.NoteState(true, 0)
		}
	}), ctx.Err())
}

// DamageFiles implements serversim.Corrupter.
func (l *workload) DamageFiles(files hardware.Files, r *rand.Rand) (hardware.Files, string) {
	var stored durableLedger
	text := files[ledgerFile]
	if json.Unmarshal(text, &stored) != nil || len(stored.Record) == 0 {
		return nil, ""
	}
	what := "a truncated record"
	switch r.IntN(3) {
	case 0:
		return hardware.Files{ledgerFile: text[:r.IntN(len(text))]}, "a truncated file"
	case 1:
		stored.Record[0], what = 0xff, "a record of an unknown format"
	default:
		stored.Record = stored.Record[:1+r.IntN(len(stored.Record)-1)]
	}
	text, _ = json.Marshal(&stored) // it has no invalid values
	return hardware.Files{ledgerFile: text}, what
}

// Serves implements serversim.Corrupter.
func (l *workload) Serves(ctx context.Context, p *serversim.Process) string {
	u := l.newUser(l.historyOf(p.Cluster), "the operator")
	defer u.Disconnect()
	for _, path := range []string{"/readyz", "/v1/call/read", "/v1/call/read?consistency=stale"} {
		if a := claim(u.Send(ctx, p.Slot, http.MethodGet, path, "")); a.outcome == acknowledged {
			return fmt.Sprint("GET ", path, ": ", a.text)
		}
	}
	return ""
}
