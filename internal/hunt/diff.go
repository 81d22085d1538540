package hunt

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Parting describes where two runs diverge.
type Parting struct {
	// Same is the number of events that the runs share.
	Same uint64
	// Before holds the last shared events and After the next events of each run, as lines of trace.jsonl. A run that
	// has ended has no lines in After.
	Before []string
	After  [2][]string
}

// partingLines is the maximum number of lines in Before and in each element of After.
const partingLines = 6

// Diff compares the events of two runs, as JSON lines. It returns nil if they are the same, and an error for a line
// of more than 64 MiB.
func Diff(a, b io.Reader) (*Parting, error) {
	in := [2]*bufio.Reader{bufio.NewReader(a), bufio.NewReader(b)}
	var p Parting
	for {
		var lines [2]string
		for i := range in {
			line, err := readTraceLine(in[i])
			if err != nil && !errors.Is(err, io.EOF) {
				return nil, err
			}
			if line == "\n" {
				return nil, fmt.Errorf("line %d of a trace is damaged: it is blank", p.Same+1)
			}
			lines[i] = strings.TrimSuffix(line, "\n")
		}
		if lines[0] != lines[1] {
			for _, l := range lines {
				if l != "" && !json.Valid([]byte(l)) {
					return nil, fmt.Errorf("line %d of a trace is damaged: %.100q", p.Same+1, l)
				}
			}
			for i := range in {
				for line := lines[i]; line != "" && len(p.After[i]) < partingLines; {
					p.After[i] = append(p.After[i], line)
					next, err := readTraceLine(in[i])
					if err != nil && !errors.Is(err, io.EOF) {
						return nil, err
					}
					line = strings.TrimSuffix(next, "\n")
				}
			}
			return &p, nil
		}
		if lines[0] == "" {
			return nil, nil
		}
		p.Same++
		p.Before = append(p.Before, lines[0])
		if len(p.Before) > partingLines {
			p.Before = p.Before[1:]
		}
	}
}

// traceLineBytesMax bounds one line by the size of a whole trace.jsonl.
const traceLineBytesMax = fileBytesMax

var errLongLine = fmt.Errorf("a line of a trace has more than %d MiB; if it is the right file, cut off its damaged end",
	traceLineBytesMax>>20)

// readTraceLine is like in.ReadString with a newline, but stops at traceLineBytesMax.
func readTraceLine(in *bufio.Reader) (string, error) {
	var pieces []string
	for size := 0; size <= traceLineBytesMax; {
		piece, err := in.ReadSlice('\n')
		pieces = append(pieces, string(piece))
		size += len(piece)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return strings.Join(pieces, ""), err
		}
	}
	return "", errLongLine
}

// Events starts the run and streams its events as JSON lines. The reader returns any error from the run. The caller
// must close it.
func (s *Single) Events() io.ReadCloser {
	out, in := io.Pipe()
	go func() {
		lines := newTraceLines(in)
		again := *s
		again.Trace = lines.add
		_, err := again.Run()
		_ = in.CloseWithError(errors.Join(err, lines.flush())) // A nil error gives the reader io.EOF.
	}()
	return out
}

// EventText formats a JSON object as NAME=VALUE pairs, in their original order. Any other line is returned unchanged.
func EventText(line string) string {
	in := json.NewDecoder(bytes.NewReader([]byte(line)))
	in.UseNumber()
	if t, err := in.Token(); err != nil || t != json.Delim('{') {
		return line
	}
	var parts []string
	for in.More() {
		name, err := in.Token()
		var value json.RawMessage
		if err == nil {
			err = in.Decode(&value)
		}
		if err != nil {
			return line
		}
		parts = append(parts, fmt.Sprintf("%v=%s", name, strings.Trim(string(value), `"`)))
	}
	return strings.Join(parts, " ")
}
