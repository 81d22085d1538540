package machine

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Before a replica proposes a call, it asks each other build what that would make of it:
//
//	question  'q' uvarint(version in effect) call
//	answer    the JSON of an answer
const kindQuestion = 'q'

type answer struct {
	// Refusal says why the build would not execute the call. It quotes no value.
	Refusal string         `json:"refusal,omitempty"`
	Reading schema.Reading `json:"reading"`
}

// Question returns the question about a call that is to be proposed while a version is in effect.
func Question(c *Call, version uint32) []byte {
	return append(binary.AppendUvarint([]byte{kindQuestion}, uint64(version)), c.Encode()...)
}

// Answer answers the Question of another build. It does not use the state, so any goroutine may call it.
func (m *Machine) Answer(question []byte) []byte {
	reading, err := m.consider(question)
	a := answer{Reading: reading}
	if err != nil {
		a.Refusal = err.Error()
	}
	text, _ := values.Marshal(a, false) // it has only plain values
	return text
}

// consider returns the reading of a call, or why Apply would halt at it.
func (m *Machine) consider(question []byte) (_ schema.Reading, err error) {
	defer survive(&err)
	if len(question) == 0 || question[0] != kindQuestion {
		return nil, errors.New("it does not understand the question")
	}
	d := decoder{rest: question[1:]}
	version := uint32(d.uvarint())
	c, ok := DecodeCall(d.rest)
	if !ok {
		return nil, errors.New("it does not understand the question")
	}

	op := m.Definition.Ops[c.Name]
	switch {
	case op == nil || op.Read:
		return nil, errors.New("it lacks the command")
	case op.Since > version:
		return nil, fmt.Errorf("it has the command only since version %d", op.Since)
	}
	reading, err := m.Definition.Read(&c)
	if err != nil {
		return nil, err
	}
	return reading, m.checkExecutable(op, &c, version)
}

// Read returns what this build makes of the argument of one of its commands. Its error quotes no value.
func (d *Definition) Read(c *Call) (_ schema.Reading, err error) {
	defer survive(&err)
	argument, err := d.Ops[c.Name].Decode(c.Argument)
	if err != nil {
		return nil, errors.New("it cannot decode the call: " + whyUndecodable(err))
	}
	twin, _ := d.Ops[c.Name].Decode(c.Argument) // it has just succeeded
	return schema.Read(argument, twin, !d.JSON), nil
}

// survive is like values.Survive, but leaves out the cause of the panic, which may quote a secret.
func survive(err *error) {
	if recover() != nil {
		*err = errors.New("decoding the argument panics")
	}
}

// CheckAnswer returns an error unless another build's Answer shows that it reads a call as this build does.
func CheckAnswer(own schema.Reading, text []byte) error {
	var a answer
	if json.Unmarshal(text, &a) != nil {
		return errors.New("its answer cannot be read")
	}
	if a.Refusal != "" {
		return fmt.Errorf("%.500s", a.Refusal)
	}
	return own.Differs(a.Reading)
}
