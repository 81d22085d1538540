package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/server"
)

// A replica proposes only commands that its own build can execute, so a client may have been told that any command in
// the log has taken effect. A build that cannot execute one must halt: to skip it would lose that effect silently.

// CheckLogged returns an error if this build cannot execute a call that the log has at index, where version is in
// effect. strict also refuses an argument with a field that this build lacks; see Machine.FirstVersion.
func (d *Definition) CheckLogged(c *Call, index uint64, version uint32, strict bool) error {
	op := d.Ops[c.Name]
	switch {
	case op == nil || op.Read:
		return cannotExecute(c, index, "this build lacks that command; keep a command under its name, and add a new "+
			"one with Since and a higher Version")
	case op.Since > version:
		return cannotExecute(c, index, fmt.Sprintf("it was logged at version %d, and this build has it only since "+
			"version %d; remove Since, which is only for a new command", version, op.Since))
	}

	if _, err := op.Decode(c.Argument, strict); err != nil {
		return cannotExecute(c, index, whyUndecodable(err)+"; keep the argument's old type, and add a field or a "+
			"command for the new one")
	}
	if _, err := op.Decode(c.Argument, true); d.mustReadAll(op, c, strict) && (err != nil || !op.Exact) {
		if err := op.CheckRead(c.Argument); err != nil {
			return cannotRead(c, index, err)
		}
	}
	return nil
}

// halt makes Err report a command that has not been executed.
func (m *Machine) halt(c *Call, e Entry) {
	if m.unexecuted == nil {
		m.unexecuted = m.Definition.CheckLogged(c, e.Index, e.Version, e.Strict)
	}
	if m.unexecuted == nil {
		m.unexecuted = cannotExecute(c, e.Index, "its argument decodes only sometimes; decoding must be deterministic")
	}
}

// Halted reports whether the log has a command that this build cannot execute.
func (m *Machine) Halted() bool { return m.unexecuted != nil }

func cannotExecute(c *Call, index uint64, why string) error {
	return fmt.Errorf("%w: this build cannot execute the command %.64q of entry %d: %s. No data is lost: run the "+
		"build that has accepted the command, or a corrected one. There, inspect prints the command, and kvctl snapshot "+
		"takes it out of what the replica replays",
		server.ErrDirectory, c.Name, index, why)
}

// whyUndecodable describes an error of Op.Decode without quoting the argument, which may hold a secret.
func whyUndecodable(err error) string {
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Field != "" {
		return fmt.Sprintf("the field %.200s of its argument does not fit the type %v", mismatch.Field, mismatch.Type)
	} else if ok {
		return fmt.Sprintf("its argument does not fit the type %v", mismatch.Type)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		return fmt.Sprintf("its argument has the field %.200s, which this build lacks", name)
	}
	return "the codec, or an Unmarshal method, refuses its argument"
}

// Executing describes the code of the service that the current Apply has reached, for the message of a panic.
func (m *Machine) Executing() string {
	if m.executing.method != "" {
		return "the method " + m.executing.method
	}
	return fmt.Sprintf("the command %.64q", m.executing.command)
}

// activity is a method of the state, or else a command.
type activity struct{ method, command string }
