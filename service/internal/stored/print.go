package stored

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/exact"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/schema"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// command is a logged call in the output of Print.
type command struct {
	Index    core.Index      `json:"index"`
	Name     string          `json:"name"`
	Session  uint64          `json:"session,omitempty"`
	Serial   uint64          `json:"serial,omitempty"`
	Argument json.RawMessage `json:"argument,omitempty"`
	Result   json.RawMessage `json:"result,omitempty"`
	Rejected string          `json:"rejected,omitempty"`
}

// Print replays contents on the new machine m, and writes the commands and the final state as one JSON object, which
// docs/reference/formats.md describes. If m is nil, it only decodes the commands. dir is the data directory, or empty
// for a backup. Print returns the error with which this build would refuse the data.
func Print(w io.Writer, dir string, contents server.Contents, d *machine.Definition, m *machine.Machine) error {
	p := printer{out: bufio.NewWriter(w), definition: d, machine: m}
	p.check = &Check{change: schema.NewTransition(nil, d.Schema())}
	var refusal error
	if dir != "" {
		var check *Check
		check, refusal = Begin(dir, d.Schema())
		p.check = cmp.Or(check, p.check)
	}
	if m != nil {
		m.Transition.Store(p.check.change)
	}

	fmt.Fprintf(p.out, "{\n\"snapshot_index\": %d,\n\"commit_index\": %d,\n\"commands\": [", contents.SnapshotIndex, contents.Commit)
	err := p.replay(contents)
	fmt.Fprint(p.out, "\n]")
	if err == nil && m != nil {
		err = p.state()
	}
	if m == nil {
		fmt.Fprintf(p.out, ",\n\"omitted\": %q", omittedState)
	}
	if err == nil && contents.Incomplete {
		err = errors.New("the log has lost entries through corruption, so this is not all of the data; inspect another replica")
	}

	if warnings := slices.Concat(p.check.findings, d.Warnings()); len(warnings) > 0 {
		text, _ := values.Marshal(warnings, false) // strings cannot fail
		fmt.Fprintf(p.out, ",\n\"warnings\": %s", text)
	}
	if err = errors.Join(refusal, err); err != nil {
		text, _ := values.Marshal(err.Error(), false) // a string cannot fail
		fmt.Fprintf(p.out, ",\n\"error\": %s", text)
	}
	fmt.Fprint(p.out, "\n}\n")
	return errors.Join(err, p.out.Flush())
}

const omittedState = "the state and the results: a Durable state is in the service's own database, which inspect " +
	"neither opens nor checks; read a copy of the directory state with that database's tools, or restore the backup " +
	"into a new directory and query it"

type printer struct {
	out        *bufio.Writer
	definition *machine.Definition
	machine    *machine.Machine // or nil
	check      *Check
}

func (p *printer) replay(contents server.Contents) error {
	if p.machine != nil && contents.SnapshotIndex > 0 {
		if contents.Snapshot == nil {
			return fmt.Errorf("%w: its state is in the files of a Durable state, and this build has none", server.ErrDirectory)
		}
		if err := p.machine.Restore(contents.Snapshot); err != nil {
			return err
		}
	}

	if p.machine == nil && contents.Snapshot != nil {
		if err := p.definition.TryHeader(contents.Snapshot); err != nil {
			return err
		}
	}

	separator := "\n"
	for e, err := range contents.All() {
		if err != nil {
			return err
		}
		if e.Kind != core.EntryCommand {
			continue
		}
		c, err := p.entry(e)
		if c != nil {
			text, _ := values.Marshal(c, false) // its parts are valid JSON
			fmt.Fprintf(p.out, "%s%s", separator, text)
			separator = ",\n"
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// entry applies an entry. It returns the entry's call, if it has one, also with an error.
func (p *printer) entry(e core.Entry) (*command, error) {
	call, ok := machine.DecodeCall(e.Data)
	if !ok {
		_, err := p.apply(e)
		return nil, err
	}

	c := &command{Index: e.Index, Name: call.Name, Session: call.Session, Serial: call.Serial}
	version := p.definition.Version // a state in its own database also has its version there
	if p.machine != nil {
		version, _ = p.machine.Versions()
	}
	op := p.definition.Ops[call.Name]
	skippable := op != nil && p.machine != nil && p.machine.MaySkip(&call) // apply has the last word on those
	if err := p.definition.CheckLogged(&call, uint64(e.Index), version, p.check.change); err != nil && !skippable {
		return c, err
	}
	if argument, err := op.Decode(call.Argument); err != nil {
		c.Rejected = "(only a later build can decode its argument)"
	} else {
		c.Argument, err = exact.Print(&argument)
		if err != nil {
			return c, err
		}
	}

	reply, err := p.apply(e)
	if err != nil || len(reply) == 0 {
		return c, err
	}
	switch status := machine.Status(reply[0]); status {
	case machine.OK:
		if p.definition.JSON {
			c.Result, _ = values.CutResult(reply[1:])
		}
	case machine.Rejected, machine.Refused, machine.Wrapping:
		rejection, _ := machine.RejectionOf(status, reply[1:])
		c.Rejected = rejection.Message
	case machine.SessionUnknown, machine.SerialOld, machine.SerialReused:
		c.Rejected = "(its session has refused it)"
	}
	return c, nil
}

func (p *printer) apply(e core.Entry) (reply []byte, err error) {
	if p.definition.Lacks(e.Data) {
		return nil, fmt.Errorf("%w: entry %d begins a version that this build lacks; run a newer build", server.ErrDirectory, e.Index)
	}
	m := p.machine
	if m == nil {
		return nil, nil
	}

	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %s of entry %d panics: %v", server.ErrDirectory, m.Executing(), e.Index, cause)
		}
	}()
	reply = m.Apply(uint64(e.Index), e.Time, e.Data, nil)
	return reply, m.Err()
}

func (p *printer) state() error {
	text, err := exact.Print(p.machine.State)
	if err != nil {
		return err
	}
	// One value on each line suits diff. A state that is too deep for encoding/json stays on one line.
	var indented bytes.Buffer
	if json.Valid(text) && json.Indent(&indented, text, "", " ") == nil {
		text = indented.Bytes()
	}
	version, _ := p.machine.Versions()
	fmt.Fprintf(p.out, ",\n\"version\": %d,\n\"state\": %s", version, text)
	return nil
}
