package recorded

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

var (
	errNoProcess     = errors.New("the operation has no :process")
	errNoJSONProcess = errors.New(`the file begins with Jepsen's events, but this object has no "process"`)
)

// readEDN reads maps such as {:process 0, :type :invoke, :f :write, :value 3}. The key is given by :key, or the value
// is a pair of key and value. The maps may be enclosed in a vector, and a map may span several lines.
func readEDN(in *source) (*operations, error) {
	s := ednStream{in: in}
	j := newJepsen()
	brackets := 0 // that are open
	for {
		err := s.parse(func(e *edn) error { return e.skip(0) })
		line := s.lines.line()
		switch {
		case err != nil:
			return nil, atLine(line, err)
		case s.rest == "" && brackets > 0:
			return nil, atLine(line, errTruncated)
		case s.rest == "":
			return j.result()
		case s.rest[0] == '[' || s.rest[0] == '(':
			brackets++
			s.rest = s.rest[1:]
			continue
		case s.rest[0] == ']' || s.rest[0] == ')':
			brackets--
			s.rest = s.rest[1:]
			continue
		}

		var n note
		err = s.parse(func(e *edn) error {
			v, err := e.value(0)
			if err == nil {
				n, err = noteOf(v)
			}
			return err
		})
		if err != nil {
			return nil, atLine(line, err)
		}
		n.line = line
		in.recognized = in.recognized || n.process != "nil"
		if !j.add(n) {
			return j.result()
		}
	}
}

// ednStream feeds a file to the parser in pieces.
type ednStream struct {
	in    *source
	rest  string // read, but not yet parsed
	ended bool   // rest reaches to the end of the file
	lines lineCounter
}

// ednLookahead is how many bytes the parser needs to see to tell #_ from the start of a value.
const ednLookahead = 2

// parse calls step on the rest of the text, and consumes what step consumes. If step comes to the end of what has been
// read, its result may be due to a token that was cut in two, so parse reads more and calls it again.
func (s *ednStream) parse(step func(*edn) error) error {
	for {
		e := edn{rest: s.rest}
		err := step(&e)
		if s.ended || (len(e.rest) >= ednLookahead && !errors.Is(err, errEDNEnd)) {
			s.lines.add(s.rest[:len(s.rest)-len(e.rest)])
			s.rest = e.rest
			return err
		}

		room := s.in.operationBytesMax + ednLookahead - len(s.rest)
		if room <= 0 {
			return errLongOperation
		}

		// Doubling keeps the cost linear in the size of a value.
		more := int64(min(max(bufferBytes, len(s.rest)), room))
		var text strings.Builder
		text.Grow(len(s.rest) + int(more))
		text.WriteString(s.rest)
		_, err = io.CopyN(&text, s.in, more)
		s.rest = text.String()
		s.ended = errors.Is(err, io.EOF)
		if err != nil && !s.ended {
			return err
		}
	}
}

// noteOf converts a map, or a record such as #jepsen.history.Op{...}.
func noteOf(m value) (note, error) {
	if m.kind == kindTagged {
		m = m.items[0]
	}
	if m.kind != kindMap {
		return note{}, errors.New("not an operation: expected a map")
	}

	var n note
	var process, kind, f value
	seen := make(map[string]bool, 8)
	for entry := range slices.Chunk(m.items, 2) {
		name := entry[0].String()
		if seen[name] {
			return note{}, fmt.Errorf("the map has the key %q twice", name)
		}
		seen[name] = true
		switch name {
		case ":process":
			process = entry[1]
		case ":type":
			kind = entry[1]
		case ":f":
			f = entry[1]
		case ":key":
			n.key = entry[1]
		case ":value":
			n.value = entry[1]
		case ":index":
			n.index = entry[1]
		case ":time":
			n.time = entry[1]
		}
	}
	if process.isNil() && !kind.isNil() { // to skip it could change the verdict
		return note{}, errNoProcess
	}
	n.process = process.plain()
	n.kind = kind.plain()
	n.f = f.plain()
	return n, nil
}

// jsonEvent is a Jepsen event in JSON, where keywords are strings. Its other fields, such as error, do not matter.
type jsonEvent struct {
	Process value `json:"process"`
	Type    value `json:"type"`
	F       value `json:"f"`
	Key     value `json:"key"`
	Value   value `json:"value"`
	Index   value `json:"index"`
	Time    value `json:"time"`
}

// readJepsenJSON reads objects such as {"process":0,"type":"invoke","f":"write","value":3}.
func readJepsenJSON(s *jsonStream) (*operations, error) {
	keyword := func(v value) string { return ":" + strings.TrimPrefix(v.plain(), ":") }
	j := newJepsen()
	for {
		var e jsonEvent
		line, err := s.next(&e)
		switch {
		case errors.Is(err, io.EOF):
			return j.result()
		case err != nil:
			return nil, atLine(line, explainType(err))
		case e.Process.isNil():
			return nil, atLine(line, errNoJSONProcess)
		}

		n := note{line: line, process: e.Process.plain(), key: e.Key, value: e.Value, index: e.Index, time: e.Time}
		n.kind = keyword(e.Type)
		n.f = keyword(e.F)
		if !j.add(n) {
			return j.result()
		}
	}
}

// logEvent matches an event up to its value: a process, a type and a function. They begin a line of history.txt. In
// Jepsen's log they follow the name of the logger, which was jepsen.util until March 2026.
var logEvent = regexp.MustCompile(`^(?:.*?\bjepsen\.(?:print|util)[\s:-]*)??\s*(\d+|:\S+)\s+(:\S+)\s+(\S+)`)

// readLog reads the lines that hold an event, and ignores the others.
func readLog(in *source) (*operations, error) {
	lines := bufio.NewScanner(in)
	lines.Buffer(make([]byte, bufferBytes), in.operationBytesMax)
	lines.Split(new(lineSplitter).split)
	j := newJepsen()
	number := 1
	for ; lines.Scan(); number++ {
		if lines.Err() != nil { // the line is incomplete
			break
		}
		line := lines.Text()
		m := logEvent.FindStringSubmatch(line)
		if m == nil {
			continue
		}

		n := note{line: number, process: m[1], kind: m[2], f: m[3]}
		if !j.admit(&n) {
			continue
		}
		in.recognized = true
		if n.kind == ":invoke" || n.kind == ":ok" { // the other types have no result, and may end with any text
			var err error
			n.value, err = (&edn{rest: line[len(m[0]):]}).value(0)
			if err != nil {
				return nil, atLine(number, err)
			}
		}
		if !j.add(n) {
			break
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return nil, atLine(number, errLongOperation)
	case err != nil:
		return nil, err
	}
	return j.result()
}

// lineSplitter is scanLines, but does not search a long line again for each piece that a pipe delivers.
type lineSplitter struct {
	searched int // bytes without the end of a line
}

func (s *lineSplitter) split(data []byte, atEOF bool) (advance int, line []byte, err error) {
	if !atEOF && !bytes.ContainsAny(data[s.searched:], "\r\n") {
		s.searched = len(data)
		return 0, nil, nil
	}
	s.searched = 0
	return scanLines(data, atEOF)
}

// scanLines is bufio.ScanLines, but also ends a line at a CR without an LF.
func scanLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	end := bytes.IndexAny(data, "\r\n")
	if end >= 0 && end+1 < len(data) && data[end] == '\r' && data[end+1] != '\n' {
		return end + 1, data[:end], nil
	}
	return bufio.ScanLines(data, atEOF)
}
