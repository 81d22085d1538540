package recorded

import "github.com/seaworthy-raft/seaworthy/linearizability"

// Evidence counts the operations of a history by what they can prove.
type Evidence struct {
	// Operations counts all, and Answered those that were neither refused nor left with an unknown outcome.
	Operations, Answered int
	// Observations counts the answers that a store can get wrong. A register acknowledges a write, an append or a delete
	// in any state, so those count only if they have a log index. Without observations, every history is linearizable,
	// and a verdict of Ok proves nothing.
	Observations int
}

// EvidenceOf counts the operations of all parts.
func EvidenceOf(parts []Part) (e Evidence) {
	for i := range parts {
		p := &parts[i]
		ops := p.History.Operations()
		if p.Initial {
			ops = ops[1:]
		}

		e.Operations += len(ops)
		for j := range ops {
			if ops[j].Outcome != linearizability.OutcomeKnown {
				continue
			}
			e.Answered++
			if p.observes(&ops[j]) {
				e.Observations++
			}
		}
	}
	return e
}

func (p *Part) observes(op *linearizability.Operation) bool {
	_, isRegister := p.Model.(linearizability.Register)
	if !isRegister || len(op.Input) == 0 || (p.Placed && op.Point.Kind != linearizability.PointNone) {
		return true
	}
	return !isBlind(linearizability.RegisterOp(op.Input[0]))
}

// isBlind reports whether an operation has the same answer in every state.
func isBlind(op linearizability.RegisterOp) bool {
	return op == linearizability.RegisterWrite || op == linearizability.RegisterAppend || op == linearizability.RegisterDelete
}
