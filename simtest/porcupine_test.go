package simtest_test

import (
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/seaworthy-raft/seaworthy/linearizability"
	"github.com/seaworthy-raft/seaworthy/simtest"
)

// perKey specifies one key of a table. An input is the words of a command, and the output is empty if it is unknown.
var perKey = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := make([][]porcupine.Operation, 4)
		for _, op := range history {
			key := op.Input.([]string)[1][0] - 'a'
			parts[key] = append(parts[key], op)
		}
		return parts
	},
	Init: func() any { return "0" },
	Step: func(state, input, output any) (bool, any) {
		words, next := input.([]string), "0"
		if words[0] == "set" {
			next = words[2]
		}
		return output == "" || output == state, next
	},
}

func TestPorcupineModel(t *testing.T) {
	model := perKey
	if mistake == "one-partition" {
		model.Partition = nil
	}
	decode := func(input, output []byte) ([]string, string, error) {
		return strings.Fields(string(input)), string(output), nil
	}
	simtest.Machine(t, simtest.Spec[*table]{
		New: newTable, Command: command, Ignore: []string{"node"}, Config: simtest.Config{Seeds: 2},
		Model: linearizability.FromPorcupine(model, decode),
	})
}

// A table's history is wrong for a model in which all keys share one value.
func TestPorcupineModelRejectsAWrongReply(t *testing.T) {
	t.Parallel()
	user{t, "TestPorcupineModel", "one-partition"}.fails(nil, "wrong reply", "but the model expects|which the model rejects", commands(2))
}
