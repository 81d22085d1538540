package recording

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/wire"
)

// Step describes one replayed input and its result.
type Step struct {
	Number uint64 // from 1
	Input  *core.Input
	Ready  *core.Ready
	Raft   *core.Raft
	Err    error // of core.Raft.Step
}

// Result summarizes a replay.
type Result struct {
	Inputs uint64
	// Checks is the number of checkpoints that were verified, and Checked is the number of inputs before the last one.
	// Hash is the hash of the final state.
	Checks, Checked, Hash uint64
	Status                core.Status
	// Cut reports that the recording is truncated in the middle of a frame.
	Cut bool
}

// DifferenceError reports that the replay diverged from the recorded replica. Either the replica met a bug that has since
// been fixed, or the recording is corrupt. The message names the release that can replay it.
type DifferenceError struct {
	Inputs, Got, Want uint64

	version int // of the recording
}

func (e *DifferenceError) Error() string {
	text := fmt.Sprintf("recording: after %d inputs the state has hash %016x, and that of the replica had %016x: the code has changed, or the recording is damaged", e.Inputs, e.Got, e.Want)
	if e.version != 0 {
		text += fmt.Sprintf("; replay it with the simrun of the release that recorded it (%s)", releases[e.version])
	}
	return text
}

// Replay runs a recording through a new core. If each is not nil, Replay calls it after every input; the Step and
// everything it points to are valid only during the call. Replay stops with an error if an invariant fails
// (core.Raft.CheckInvariants), if the state differs from a checkpoint (*DifferenceError), or if each returns an error.
func Replay(r io.Reader, each func(*Step) error) (result Result, err error) {
	return replay(r, each, nil)
}

// replay is like Replay, and also calls timed, if it is not nil, for each timestamp.
func replay(r io.Reader, each func(*Step) error, timed func(machine string, nanos uint64)) (result Result, err error) {
	frames := wire.NewFrameReader(r, wire.MessageBytesMax)
	b, err := frames.Next()
	if err != nil || len(b) == 0 || b[0] != frameStart {
		return result, ErrMalformed
	}
	var s start
	if err := json.Unmarshal(b[1:], &s); err != nil || s.Version < 1 || s.Version > version {
		return result, ErrMalformed
	}
	s.Config.Rules = cmp.Or(s.Config.Rules, uint32(s.Version))
	raft, err := core.New(s.Config, s.State)
	if err != nil {
		return result, err
	}
	var out core.Ready
	for {
		b, err := frames.Next()
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			result.Cut = errors.Is(err, io.ErrUnexpectedEOF)
			result.Hash, result.Status = raft.Hash(), raft.Status()
			return result, nil
		case err != nil:
			return result, err
		case len(b) == 17 && b[0] == frameCheck:
			n, want := binary.LittleEndian.Uint64(b[1:]), binary.LittleEndian.Uint64(b[9:])
			if got := raft.Hash(); got != want || n != result.Inputs {
				return result, &DifferenceError{Inputs: result.Inputs, Got: got, Want: want, version: s.Version}
			}
			result.Checks, result.Checked = result.Checks+1, n
			continue
		case len(b) == 9 && b[0] == frameTime:
			if timed != nil {
				timed(s.Machine, binary.LittleEndian.Uint64(b[1:]))
			}
			continue
		case len(b) == 0 || b[0] != frameInput:
			return result, ErrMalformed
		}
		in, err := decodeInput(append([]byte(nil), b[1:]...)) // the core keeps proposals and entries
		if err != nil {
			return result, err
		}
		result.Inputs++
		stepped := raft.Step(&in, &out)
		if each != nil {
			if err := each(&Step{result.Inputs, &in, &out, raft, stepped}); err != nil {
				result.Hash, result.Status = raft.Hash(), raft.Status()
				return result, err
			}
		}
		if err := raft.CheckInvariants(); err != nil {
			return result, fmt.Errorf("after input %d: %w", result.Inputs, err)
		}
	}
}

// Is reports whether r starts with the header of a recording. It consumes data from r.
func Is(r io.Reader) bool {
	b, err := wire.NewFrameReader(r, wire.MessageBytesMax).Next()
	return err == nil && len(b) > 1 && b[0] == frameStart && b[1] == '{'
}
