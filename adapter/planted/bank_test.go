package planted

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/lni/dragonboat/v4/statemachine"

	"github.com/seaworthy-raft/seaworthy/adapter/dragonboat/smtest"
)

// bank is a ledger for dragonboat.
type bank struct {
	Balances map[string]int
	Frozen   []string
	Recent   []int // the last deposits, oldest first
	Receipts int
}

func newBank() *bank { return &bank{Balances: map[string]int{}} }

func (b *bank) Update(e statemachine.Entry) (statemachine.Result, error) {
	var verb, name string
	var amount int
	if _, err := fmt.Sscan(string(e.Cmd), &verb, &name, &amount); err != nil {
		return statemachine.Result{}, err
	}
	enough := b.Balances[name] >= amount
	if bug == "bank-boundary" {
		enough = b.Balances[name] > amount
	}
	switch {
	case verb == "thaw":
		b.Frozen = slices.DeleteFunc(b.Frozen, func(f string) bool { return f == name })
	case verb == "bonus": // to the poorest account
		names := slices.Collect(maps.Keys(b.Balances))
		if bug != "bank-map-order" {
			slices.Sort(names)
		}
		if len(names) > 0 {
			b.Balances[slices.MinFunc(names, func(x, y string) int { return b.Balances[x] - b.Balances[y] })] += amount
		}
	case slices.Contains(b.Frozen, name) || (verb == "withdraw" && !enough):
		return statemachine.Result{Data: []byte("refused")}, nil
	case verb == "freeze":
		b.Frozen = append(b.Frozen, name)
	case verb == "withdraw":
		b.Balances[name] -= amount
	case verb == "deposit":
		b.Balances[name] += amount
		b.Recent = append(b.Recent[max(0, len(b.Recent)-4):], amount)
		b.Receipts++
	}
	return statemachine.Result{Value: 1, Data: []byte("ok")}, nil
}

func (b *bank) Lookup(query any) (any, error) {
	if name := string(query.([]byte)); name != "median" {
		return b.Balances[name], nil
	}
	if len(b.Recent) == 0 {
		return 0, nil
	}
	sorted := b.Recent
	if bug != "bank-sort" {
		sorted = slices.Clone(sorted)
	}
	slices.Sort(sorted)
	return sorted[len(sorted)/2], nil
}

func (b *bank) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	s := map[string]any{"Balances": b.Balances, "Frozen": b.Frozen, "Recent": b.Recent}
	if bug != "bank-no-receipts" {
		s["Receipts"] = b.Receipts
	}
	return json.NewEncoder(w).Encode(s)
}

func (b *bank) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	s := newBank()
	if err := json.NewDecoder(r).Decode(s); err != nil {
		return err
	}
	if bug == "bank-stays-frozen" && len(s.Frozen) == 0 {
		s.Frozen = b.Frozen
	}
	*b = *s
	return nil
}

func (b *bank) Close() error { return nil }

// bankModel specifies withdrawals and balances. A frozen account has the key "!name".
type bankModel struct{}

func (bankModel) Init() any { return map[string]int{} }

func (bankModel) Step(state any, input, output []byte) (any, bool, error) {
	s, want := maps.Clone(state.(map[string]int)), "1 ok"
	var verb, name string
	var amount int
	_, _ = fmt.Sscan(string(input), &verb, &name, &amount) // A query has one word.
	switch {
	case verb == "median":
		return s, true, nil
	case name == "":
		want = strconv.Itoa(s[verb])
	case verb == "thaw":
		delete(s, "!"+name)
	case verb == "bonus":
		poorest := ""
		for _, name := range slices.Sorted(maps.Keys(s)) {
			if name[0] != '!' && (poorest == "" || s[name] < s[poorest]) {
				poorest = name
			}
		}
		if poorest != "" {
			s[poorest] += amount
		}
	case s["!"+name] != 0 || (verb == "withdraw" && s[name] < amount):
		want = "0 refused"
	case verb == "freeze":
		s["!"+name] = 1
	case verb == "withdraw":
		s[name] -= amount
	default:
		s[name] += amount
	}
	return s, output == nil || string(output) == want, nil
}

func TestBank(t *testing.T) {
	names := []string{"ann", "bob", "cyd", "dee"}
	spec := smtest.Spec[*bank]{
		New: newBank,
		Command: func(r *rand.Rand) []byte {
			verbs := []string{"deposit", "deposit", "withdraw", "withdraw", "freeze", "thaw", "thaw", "bonus"}
			return fmt.Appendf(nil, "%s %s %d", verbs[r.IntN(len(verbs))], names[r.IntN(len(names))], 1+r.IntN(9))
		},
		Query: func(r *rand.Rand) []byte { return []byte(append(names[:4:4], "median")[r.IntN(5)]) },
	}
	if bug == "" || bug == "bank-boundary" { // The other bugs must be found without a model.
		spec.Model = bankModel{}
	}
	smtest.Run(t, spec)
}
