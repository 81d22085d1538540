// Package recorded reads histories that other tools have recorded from any key-value store, and checks them for
// linearizability. It detects the format from the start of the file: operations in JSON, Jepsen's events in EDN, in
// JSON or in its log, and the output of linearizability.History.Write. In all but the last, operations on different
// keys are independent, so each key gets its own history.
package recorded

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/textfile"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// Part is the history of one key. A file in the format of linearizability.History has a single Part for all keys.
type Part struct {
	Key     string
	Model   linearizability.Model
	History *linearizability.History
	// Lines holds, by OpID, the line numbers of each operation's call and return. The second is 0 if it did not return.
	Lines [][2]int
	// Placed reports whether every operation that took effect has a point. If not, an operation without a point may
	// have taken effect too.
	Placed bool
}

// bufferBytes is how much of a file is read at a time. The first bufferBytes decide its format.
const bufferBytes = 64 << 10

// Read parses a file as a stream, and keeps only its operations. Syntax errors include the line number.
func Read(in io.Reader) ([]Part, error) {
	text, start, err := decode(in)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(start, ownHistory) {
		return readOwn(text, start)
	}

	ops, err := formatOf(start)(text)
	if err != nil {
		return nil, err
	}
	if len(ops.keys) == 0 {
		return nil, errors.New("it has no operations in any supported format")
	}
	err = ops.checkNotCollections()
	if err != nil {
		return nil, err
	}
	return ops.parts(), nil
}

// decode returns the text of a file in UTF-8 and without a byte order mark, and a copy of its start.
func decode(in io.Reader) (text *bufio.Reader, start string, err error) {
	text = bufio.NewReaderSize(in, bufferBytes)
	head, err := text.Peek(bufferBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, "", err
	}

	if bytes.HasPrefix(head, []byte{0xff, 0xfe}) || bytes.HasPrefix(head, []byte{0xfe, 0xff}) {
		// UTF-16, which Windows PowerShell writes, is rare enough to be converted in memory.
		all, err := io.ReadAll(text)
		all = textfile.Decode(all)
		return bufio.NewReader(bytes.NewReader(all)), string(all[:min(len(all), bufferBytes)]), err
	}
	start = strings.TrimPrefix(string(head), "\ufeff")
	_, err = text.Discard(len(head) - len(start))
	return text, start, err
}

// formatOf decides by the first character inside any enclosing brackets, since a log may begin with one too.
func formatOf(start string) func(io.Reader) (*operations, error) {
	first := strings.TrimLeft(start, "[("+ednSpace)
	switch {
	case strings.HasPrefix(strings.TrimLeft(first, "{"+ednSpace), `"`):
		return readJSON
	case strings.IndexAny(first, "{#;^") == 0:
		return readEDN
	}
	return readLog
}

// errTruncated is for a file that ends between two operations, but inside the brackets around them.
var errTruncated = errors.New("the file ends before the closing bracket, so operations may be missing; " +
	"add the bracket to check those that it has")

func atLine(line int, err error) error { return fmt.Errorf("line %d: %w", line, err) }

// lineCounter counts the lines of a text that arrives in pieces. A line ends with LF, CR LF or CR.
type lineCounter struct {
	ends    int
	afterCR bool
}

// line returns the number of the line in which the text so far ends.
func (c *lineCounter) line() int { return c.ends + 1 }

func (c *lineCounter) add(text string) {
	if text == "" {
		return
	}
	c.ends += strings.Count(text, "\n")
	if returns := strings.Count(text, "\r"); returns > 0 {
		c.ends += returns - strings.Count(text, "\r\n")
	}
	if c.afterCR && text[0] == '\n' {
		c.ends--
	}
	c.afterCR = text[len(text)-1] == '\r'
}
