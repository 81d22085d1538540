package mixed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
	"github.com/seaworthy-raft/seaworthy/verify/mixed/programs"
)

// keys is the number of registers in a cluster or a group.
const keys = 6

var modelOps = map[string]linearizability.RegisterOp{
	programs.Read:   linearizability.RegisterRead,
	programs.Write:  linearizability.RegisterWrite,
	programs.Append: linearizability.RegisterAppend,
	programs.Delete: linearizability.RegisterDelete,
	programs.Create: linearizability.RegisterCreate,
}

// A workload operates on registers, whose histories progsim checks for linearizability.
type workload struct {
	world *progsim.World
	// prefix distinguishes the keys of different groups.
	prefix string
	do     func(ctx context.Context, op, key, value string) (string, bool, error)
}

// step executes a random operation. Appends reveal a command that is lost or applied twice.
func (l workload) step(ctx context.Context) error {
	op := programs.Read
	switch n := rand.N(10); {
	case n < 3:
		op = programs.Append
	case n < 5:
		op = programs.Write
	case n == 5:
		op = programs.Delete
	case n == 6:
		op = programs.Create
	}
	return l.call(ctx, op, rand.N(keys))
}

// finish writes once more, and reads every register, so that a lost write cannot go unseen.
func (l workload) finish(ctx context.Context) error {
	err := l.call(ctx, programs.Append, rand.N(keys))
	for key := 0; key < keys && err == nil; key++ {
		err = l.call(ctx, programs.Read, key)
	}
	return err
}

// A refusal is an error of package programs that says that an operation had no effect.
type refusal interface {
	error
	Refused()
}

// padding lengthens values, so that snapshots have several chunks. The history leaves it out.
const padding = "_"

func unpadded(text string) string { return strings.ReplaceAll(text, padding, "") }

func (l workload) call(ctx context.Context, op string, register int) error {
	key := fmt.Sprint(l.prefix, "k", register)
	call := linearizability.RegisterCall{Op: modelOps[op]}
	var value string
	if op != programs.Read && op != programs.Delete {
		call.A = fmt.Sprintf("%06x,", rand.N(1<<24))
		value = call.A + strings.Repeat(padding, rand.N(4<<rand.N(10)))
	}

	return l.world.Call(key, linearizability.Register{}, call.Input(), func() ([]byte, error) {
		found, ok, err := l.do(ctx, op, key, value)
		_, refused := errors.AsType[refusal](err)
		if refused || (err != nil && op == programs.Read) {
			return nil, fmt.Errorf("%w: %w", progsim.ErrRefused, err)
		}
		if op == programs.Read {
			return linearizability.Found(unpadded(found), ok), nil
		}
		return linearizability.Done(ok), err
	})
}
