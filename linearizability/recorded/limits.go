package recorded

import (
	"fmt"
	"strings"
)

// A history may have any number of operations, but the parsers hold all of one in memory. Without these bounds, the damaged end
// of a file could be everything.
const (
	// operationBytesMax bounds the text of an operation, a line of a log, and the space between two operations. An operation
	// of the store takes a few MiB at most.
	operationBytesMax = 32 << 20
	// operationValuesMax bounds the elements of an operation, which take far more memory than their text.
	operationValuesMax = 500_000
	// depthMax bounds the collections around a value, of which the operation itself is the first.
	depthMax = 100
)

var (
	errLongOperation = fmt.Errorf("no operation ends within %d MiB; if the file is damaged here, cut it off, "+
		"and otherwise record a hash of each large value", operationBytesMax>>20)
	errManyValues = fmt.Errorf("not an operation: it has more than %d elements; is it the right file? "+
		"If so, record a hash of each large value", operationValuesMax)
	errJSONDepth = fmt.Errorf("values are nested more than %d deep; record a hash of each such value", depthMax)
)

// boundedJSON passes JSON on up to the byte at which an operation exceeds a bound. A json.Decoder has no bounds of its own.
type boundedJSON struct {
	in *source
	// enclosing is the number of objects around each operation.
	enclosing int

	depth           int // of objects
	arrays          int // that are open within the operation
	quoted, escaped bool
	bytes, values   int // since the end of the latest operation
	err             error
}

// Read implements io.Reader.
func (r *boundedJSON) Read(b []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.in.Read(b)
	for i, c := range b[:n] {
		r.bytes++
		switch {
		case r.bytes > r.in.operationBytesMax:
			r.err = errLongOperation
			return i, r.err
		case r.values > operationValuesMax:
			r.err = errManyValues
			return i, r.err
		case r.escaped:
			r.escaped = false
		case !r.quoted && r.depth-r.enclosing+r.arrays > depthMax && !strings.ContainsRune(jsonSpace+"]}", rune(c)):
			r.err = errJSONDepth
			return i, r.err
		case c == '"':
			r.quoted = !r.quoted
		case r.quoted:
			r.escaped = c == '\\'
		case c == ',' || c == ':':
			r.values++
		case c == '[':
			r.values++
			if r.depth > r.enclosing { // the others enclose operations
				r.arrays++
			}
		case c == ']' && r.arrays > 0:
			r.arrays--
		case c == '{':
			r.depth++
		case c == '}':
			r.depth--
			if r.depth <= r.enclosing {
				r.bytes = 0
				r.values = 0
			}
		}
	}
	return n, err
}
