package servicetest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/replica"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

// Generator draws the arguments of one operation.
type Generator struct {
	name string
	draw func(*rand.Rand) any // returns a pointer
}

// Arguments returns a generator for [Options].Arguments. draw must depend only on r.
func Arguments[A, R any](op service.Op[A, R], draw func(r *rand.Rand) A) Generator {
	return Generator{op.Name(), func(r *rand.Rand) any { return new(draw(r)) }}
}

// calls draws the encoded commands and queries of a service.
type calls[S any] struct {
	definition        *machine.Definition[S]
	commands, queries []Generator
}

func callsOf[S any](t *testing.T, s *service.Service[S], own []Generator) *calls[S] {
	t.Helper()
	m, err := open(s, t.TempDir())
	if err == nil {
		err = m.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	c := &calls[S]{definition: m.Definition}
	for _, g := range own {
		if c.definition.Ops[g.name] == nil {
			t.Fatalf("servicetest: Arguments names %q, which is not an operation of %s", g.name, s.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.definition.Ops)) {
		op := c.definition.Ops[name]
		g := Generator{name, func(r *rand.Rand) any {
			argument := reflect.New(op.Argument)
			fill(r, argument.Elem(), 0)
			return argument.Interface()
		}}
		if i := slices.IndexFunc(own, func(g Generator) bool { return g.name == name }); i >= 0 {
			g = own[i]
		}
		if op.Read {
			c.queries = append(c.queries, g)
		} else {
			c.commands = append(c.commands, g)
		}
	}
	if len(c.commands) == 0 {
		t.Fatalf("servicetest: %s has no commands", s.Name)
	}
	return c
}

func (c *calls[S]) command(r *rand.Rand) []byte { return c.draw(r, c.commands) }
func (c *calls[S]) query(r *rand.Rand) []byte   { return c.draw(r, c.queries) }

// commandAt only advances the time in place of a command that a replica would not propose at that version.
func (c *calls[S]) commandAt(r *rand.Rand, version uint32) []byte {
	command := c.command(r)
	if call, ok := machine.DecodeCall(command); ok && c.definition.Ops[call.Name].Since > version {
		return machine.TimerCommand
	}
	return command
}

// commandOrUpgrade also raises the version now and then, for a host that does not.
func (c *calls[S]) commandOrUpgrade(r *rand.Rand) []byte {
	if top := c.definition.Version; top > 1 && r.IntN(16) == 0 {
		return new(replica.ClusterVersion).UpgradeCommand(2+r.Uint32N(top-1), 1)
	}
	return c.command(r)
}

func (c *calls[S]) draw(r *rand.Rand, from []Generator) []byte {
	g := from[r.IntN(len(from))]
	argument, err := c.definition.Marshal(g.draw(r))
	if err != nil {
		panic(fmt.Sprintf("servicetest: an argument of %s cannot be encoded; set Options.Arguments: %v", g.name, err))
	}
	return (&machine.Call{Name: g.name, Argument: argument}).Encode()
}

var words = []string{"a", "b", "c", "a", "b", "c", "", "é\"\n"}

// depthMax ends recursive types.
const depthMax = 4

// fill sets v to a small random value.
func fill(r *rand.Rand, v reflect.Value, depth int) {
	switch k := v.Kind(); {
	case !v.CanSet() && k != reflect.Struct || depth > depthMax:
	case v.Type() == reflect.TypeFor[time.Duration]():
		v.SetInt(int64(r.IntN(20)) * int64(100*time.Millisecond))
	case v.Type() == reflect.TypeFor[time.Time]() && v.CanSet():
		v.Set(reflect.ValueOf(time.Unix(1_700_000_000+int64(r.IntN(10)), 0).UTC()))
	case k == reflect.Bool:
		v.SetBool(r.IntN(2) == 0)
	case v.CanInt():
		v.SetInt(int64(number(r) - 1))
	case v.CanUint():
		v.SetUint(uint64(number(r)))
	case v.CanFloat():
		v.SetFloat(float64(number(r)-1) / 10)
	case k == reflect.String:
		v.SetString(words[r.IntN(len(words))])
	case k == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		v.SetBytes(fmt.Append(nil, number(r))) // also valid as a json.RawMessage
	case k == reflect.Slice || k == reflect.Array:
		if n := r.IntN(4); k == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), n, n))
		}
		for i := range v.Len() {
			fill(r, v.Index(i), depth+1)
		}
	case k == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range r.IntN(4) {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(r, key, depth+1)
			fill(r, value, depth+1)
			v.SetMapIndex(key, value)
		}
	case k == reflect.Pointer && r.IntN(4) > 0:
		v.Set(reflect.New(v.Type().Elem()))
		fill(r, v.Elem(), depth+1)
	case k == reflect.Struct:
		for i := range v.NumField() {
			fill(r, v.Field(i), depth+1)
		}
	}
}

// number is mostly tiny, and otherwise large enough to hit an ID that a command has taken from its index.
func number(r *rand.Rand) int {
	if r.IntN(3) == 0 {
		return r.IntN(100)
	}
	return r.IntN(6)
}
