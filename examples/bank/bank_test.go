package main

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

func name(r *rand.Rand) string { return []string{"ada", "bob", "eve"}[r.IntN(3)] }

func TestBank(t *testing.T) {
	simtest.Machine(t, simtest.Spec[*bank]{
		New: newBank,
		Command: func(r *rand.Rand) []byte {
			return fmt.Appendf(nil, "%s pays %s %d", name(r), name(r), 1+r.IntN(10))
		},
		Query: func(r *rand.Rand) []byte { return []byte(name(r)) },
		Model: model{},
	})
}
