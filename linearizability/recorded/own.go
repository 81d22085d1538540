package recorded

import (
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// ownHistory is the start of a file written by linearizability.History. After its first line, such a file has one line
// per operation.
const ownHistory = `{"version":`

// ownModel matches the name of the model in the first line.
var ownModel = regexp.MustCompile(`^\{"version":\d+,"model":"([^"]*)"`)

const ownModelRemedy = "only a program that has its model can check it, with linearizability.ReadHistory and a Checker"

func readOwn(text io.Reader, start string) ([]Part, error) {
	h, err := linearizability.ReadHistory(text)
	if err != nil {
		return nil, err
	}
	model, err := modelOf(start, h)
	if err != nil {
		return nil, err
	}
	p := Part{Model: model, History: h, Placed: true, Lines: make([][2]int, h.Len())}
	for i := range p.Lines {
		p.Lines[i] = [2]int{i + 2, i + 2}
	}
	return []Part{p}, nil
}

// modelOf returns the model that a file names. A wrong model would give a false verdict.
func modelOf(start string, h *linearizability.History) (linearizability.Model, error) {
	named := ownModel.FindStringSubmatch(start)
	switch {
	case named == nil && hasKVAnswers(h):
		// Files up to v0.4.0 name no model.
		return linearizability.KV{}, nil
	case named == nil:
		return nil, errors.New("this is the history of another state machine than the key-value store; " +
			ownModelRemedy)
	case named[1] == "kv":
		return linearizability.KV{}, nil
	case named[1] == "register":
		return linearizability.Register{}, nil
	}
	return nil, fmt.Errorf("this is the history of your own state machine, with the model %.80q; %s",
		named[1], ownModelRemedy)
}

// hasKVAnswers reports whether some answered operation is a command of package kv, or no operation was answered.
func hasKVAnswers(h *linearizability.History) bool {
	answered := false
	for _, op := range h.Operations() {
		if op.Outcome != linearizability.OutcomeKnown {
			continue
		}
		if kv.DecodeCommand(op.Input, new(kv.Command)) == nil {
			return true
		}
		answered = true
	}
	return !answered
}
