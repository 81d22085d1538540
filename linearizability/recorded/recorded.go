// Package recorded reads histories that other tools have recorded from any key-value store, and checks them for
// linearizability. It detects the format from the start of the file: operations in JSON, Jepsen's events in EDN, in
// JSON or in its log, and the output of linearizability.History.Write. In all but the last, operations on different
// keys are independent, so each key gets its own history.
package recorded

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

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
	// Initial reports that the first operation is not in the file, but writes Options.Initial. Its Lines are zero.
	Initial bool

	variants []variant // which Judge checks too
}

// Options says what a file cannot.
type Options struct {
	// Initial, if not nil, is the value that every key starts with, as a file would write it but without quotes.
	// Otherwise keys start without a value.
	Initial *string
}

// A File is the content of a file.
type File struct {
	Parts []Part
	// Reordered is empty if Jepsen's events are in the order of their lines. Otherwise it names the first line that their
	// :index or :time contradicts, and the field whose order the parts have. If that order is not sure, Judge checks
	// the order of the lines too.
	Reordered string
	// ClientNames has the processes of Jepsen that are not integers, by the negative numbers that their operations have.
	ClientNames map[int]string
	// Skipped lists the processes, other than the nemesis, whose operations were left out because they are no clients.
	Skipped []string
}

// bufferBytes is how much of a file is read at a time. The first bufferBytes decide its format.
const bufferBytes = 64 << 10

// Read parses a file as a stream, and keeps only its operations. Syntax errors include the line number. A file may have any
// size. Read refuses it if its first 16 MiB have no operation, or if one operation, one line of a log or the space between two
// operations has more than 32 MiB or 500,000 elements, or if values are nested more than 100 deep.
func Read(in io.Reader) ([]Part, error) {
	f, err := ReadWith(in, Options{})
	return f.Parts, err
}

// ReadWith is Read with options, and also returns how it has understood the file.
func ReadWith(in io.Reader, o Options) (File, error) {
	text, start, err := newSource(in)
	if err != nil {
		return File{}, err
	}
	return readFile(text, start, o)
}

func readFile(text *source, start string, o Options) (File, error) {
	if strings.HasPrefix(start, ownHistory) {
		if o.Initial != nil {
			return File{}, errors.New("a history in seaworthy's own format starts empty, and takes no initial value")
		}
		parts, err := readOwn(text, start)
		return File{Parts: parts}, err
	}

	ops, err := formatOf(start)(text)
	if errors.Is(err, errNoHistory) {
		return File{}, errNoHistory // without a line number
	}
	if err == nil && len(ops.keys) == 0 {
		err = errors.New("it has no operations in any supported format")
	}
	if err != nil {
		return File{}, cmp.Or(explainPreamble(start), err)
	}
	if o.Initial == nil || !mayBeginCollection(*o.Initial) {
		err = ops.checkNotCollections()
	}
	if err != nil {
		return File{}, err
	}
	return File{Parts: ops.parts(o.Initial), Reordered: ops.reordered, ClientNames: ops.clientNames, Skipped: ops.skipped}, nil
}

// preamble matches comments at the start of a file, if JSON follows them, or if they are not those of EDN.
var preamble = regexp.MustCompile(`^(?:((?:\s*(?:#|//|;|--).*\n)+\s*)[\[\s]*\{\s*"|((?:\s*(?:#\s|//|--).*\n)+\s*)[\[(\s]*\{\s*:)`)

// explainPreamble returns an error if comments keep a file from being read, and otherwise nil.
func explainPreamble(start string) error {
	m := preamble.FindStringSubmatch(start)
	if m == nil {
		return nil
	}
	var lines lineCounter
	lines.add(m[1] + m[2])
	return fmt.Errorf("the operations begin at line %d, and their format does not allow the comment before them; remove it",
		lines.line())
}

// formatOf decides by the first character inside any enclosing brackets, since a log may begin with one too.
func formatOf(start string) func(*source) (*operations, error) {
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
