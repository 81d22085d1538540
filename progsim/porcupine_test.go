package progsim_test

import (
	"fmt"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/progsim"
)

// perCounter specifies one of two counters. An input is the counter's number, and the output its count after an increment.
var perCounter = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := make([][]porcupine.Operation, 2)
		for _, op := range history {
			key := op.Input.(byte)
			parts[key] = append(parts[key], op)
		}
		return parts
	},
	Init: func() any { return 0 },
	Step: func(state, _, output any) (bool, any) {
		count := state.(int) + 1
		return output == "" || output == fmt.Sprint(count), count
	},
}

// incrementsInTurn records increments of both counters, with the given answers.
func incrementsInTurn(answers ...string) func(*progsim.World) {
	model := linearizability.FromPorcupine(perCounter, func(input, output []byte) (byte, string, error) {
		return input[0], string(output), nil
	})
	return func(w *progsim.World) {
		w.Machine("a", func(string) error { return nil })
		for i, answer := range answers {
			_ = w.Call("counters", model, []byte{byte(i % 2)}, func() ([]byte, error) { return []byte(answer), nil })
		}
	}
}

func init() {
	verdictPrograms = append(verdictPrograms,
		testProgram{"porcupine-right", "", "", incrementsInTurn("1", "1", "2", "2")},
		testProgram{"porcupine-wrong", engine.Linearizability, `-> "3"`, incrementsInTurn("1", "1", "3", "2")},
	)
}
