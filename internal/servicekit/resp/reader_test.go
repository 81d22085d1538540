package resp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
)

const (
	argsMax  = 1000
	bytesMax = 1 << 20
)

// readAll returns the commands that a reader parses, with quoted arguments, followed by any error.
func readAll(r *Reader) string {
	var out strings.Builder
	for {
		args, err := r.Next()
		if err == nil && args == nil {
			err = r.Fill()
		}
		if err == io.EOF {
			return out.String()
		}
		if err != nil {
			return out.String() + err.Error()
		}
		if args != nil {
			fmt.Fprintf(&out, "%q\n", args)
		}
	}
}

// Valid and invalid commands parse the same way, whether they arrive at once or byte by byte.
func TestCommands(t *testing.T) {
	long := strings.Repeat("x", GuestBulkMax)
	for _, c := range []struct {
		name, sent, want string
		guest            bool
	}{
		{"one", "*2\r\n$3\r\nGET\r\n$4\r\nship\r\n", `["GET" "ship"]` + "\n", false},
		{"pipeline", "*1\r\n$4\r\nPING\r\nPING\r\n\r\n*0\r\n*-1\r\n*1\r\n$0\r\n\r\n", `["PING"]` + "\n" + `["PING"]` + "\n" + `[""]` + "\n", false},
		{"any bytes", "*1\r\n$4\r\n\r\n*\x00\r\n", `["\r\n*\x00"]` + "\n", false},
		{"typed", "set  ship Fram\nget ship\r\n  \n", `["set" "ship" "Fram"]` + "\n" + `["get" "ship"]` + "\n", false},
		{"quoted", `set "a b\n\x41\"" 'it\'s \n' x"y z"` + "\n", `["set" "a b\nA\"" "it's \\n" "xy z"]` + "\n", false},
		{"empty words", `echo ""` + "\n" + `""` + "\n", `["echo" ""]` + "\n" + `[""]` + "\n", false},
		{"open quote", "get \"ship\n", "Protocol error: unbalanced quotes in request", false},
		{"word after quote", "get \"a\"b\n", "Protocol error: unbalanced quotes in request", false},
		{"no number", "*x\r\n", "Protocol error: invalid multibulk length", false},
		{"plus", "*+1\r\n", "Protocol error: invalid multibulk length", false},
		{"no dollar", "*1\r\n:4\r\n", "Protocol error: expected '$', got ':'", false},
		{"negative", "*1\r\n$-1\r\n", "Protocol error: invalid bulk length", false},
		{"most arguments", fmt.Sprintf("*%d\r\n", argsMax) + strings.Repeat("$0\r\n\r\n", argsMax), "[" + strings.Repeat(`"" `, argsMax-1) + `""]` + "\n", false},
		{"one more", fmt.Sprintf("*%d\r\n", argsMax+1), "Protocol error: invalid multibulk length", false},
		{"too long", fmt.Sprintf("*1\r\n$%d\r\n", bytesMax-3), "Protocol error: invalid bulk length", false},
		{"too long together", fmt.Sprintf("*2\r\n$%d\r\n%s\r\n$%d\r\n", bytesMax/2, strings.Repeat("x", bytesMax/2), bytesMax/2), "Protocol error: invalid bulk length", false},
		{"endless line", strings.Repeat("x", lineMax+1), "Protocol error: too big inline request", false},
		{"endless count", "*" + strings.Repeat("1", lineMax+1), "Protocol error: too big mbulk count string", false},
		{"endless length", "*1\r\n$" + strings.Repeat("1", lineMax+1), "Protocol error: too big bulk count string", false},
		{"guest", "*10\r\n" + strings.Repeat("$0\r\n\r\n", 10), "[" + strings.Repeat(`"" `, 9) + `""]` + "\n", true},
		{"guest with much", "*11\r\n", "Protocol error: unauthenticated multibulk length", true},
		{"guest, long", fmt.Sprintf("*1\r\n$%d\r\n%s\r\n", len(long), long), fmt.Sprintf("[%q]\n", long), true},
		{"guest, too long", fmt.Sprintf("*1\r\n$%d\r\n", len(long)+1), "Protocol error: unauthenticated bulk length", true},
		{"guest, endless line", long + "x", "Protocol error: too big inline request", true},
	} {
		for how, from := range map[string]io.Reader{"at once": strings.NewReader(c.sent), "byte by byte": iotest.OneByteReader(strings.NewReader(c.sent))} {
			r := NewReader(from, argsMax, bytesMax)
			r.Guest = c.guest
			if got := readAll(r); got != c.want {
				t.Errorf("%s, %s:\ngot  %.200q\nwant %.200q", c.name, how, got, c.want)
			}
		}
	}
}

// The longest command takes about twice its length, and that memory is released afterwards. A declared length alone
// takes none.
func TestMemoryFollowsWhatArrives(t *testing.T) {
	value := strings.Repeat("x", bytesMax-100)
	in, out := io.Pipe()
	defer in.Close()
	go func() {
		_, _ = fmt.Fprintf(out, "*2\r\n$3\r\nSET\r\n$%d\r\n", len(value))
		_, _ = io.WriteString(out, value+"\r\n")
		_, _ = io.WriteString(out, "PING\r\n")
	}()
	r := NewReader(in, argsMax, bytesMax)
	fill := func() [][]byte {
		if err := r.Fill(); err != nil {
			t.Fatal(err)
		}
		args, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		return args
	}
	fill()
	if r.Size() > bufferMin {
		t.Errorf("%d bytes for a promise", r.Size())
	}
	for fill() == nil {
		if r.Size() > 2*r.Buffered()+bufferMin {
			t.Errorf("%d bytes for %d", r.Size(), r.Buffered())
		}
	}
	fill()
	if r.Size() > bufferKept {
		t.Errorf("%d bytes are kept", r.Size())
	}
}

func TestParseInt(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "-1": -1, "9223372036854775807": 1<<63 - 1, "-9223372036854775808": -1 << 63} {
		if n, ok := ParseInt([]byte(text)); !ok || n != want {
			t.Errorf("%s: %d, %v", text, n, ok)
		}
	}
	for _, text := range []string{"", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "9223372036854775808", "-9223372036854775809", "99999999999999999999"} {
		if n, ok := ParseInt([]byte(text)); ok {
			t.Errorf("%q is no number, but was read as %d", text, n)
		}
	}
}

func TestReplies(t *testing.T) {
	for _, c := range []struct {
		v3   bool
		want string
	}{
		{false, "+OK\r\n-ERR two  lines\r\n:-5\r\n$2\r\n\r\n\r\n$0\r\n\r\n$-1\r\n*-1\r\n*1\r\n*4\r\n"},
		{true, "+OK\r\n-ERR two  lines\r\n:-5\r\n$2\r\n\r\n\r\n$0\r\n\r\n_\r\n_\r\n*1\r\n%2\r\n"},
	} {
		r := Reply{V3: c.v3}
		r.Status("OK")
		r.Error("ERR two\r\nlines\r\n")
		r.Int(-5)
		r.Bulk([]byte("\r\n"))
		r.Text("")
		r.Null()
		r.NullArray()
		r.Array(1)
		r.Map(2)
		if string(r.Bytes) != c.want {
			t.Errorf("got  %q\nwant %q", r.Bytes, c.want)
		}
	}
}

// Arbitrary bytes parse to the same commands however they are split, and memory stays bounded.
func FuzzReader(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$4\r\nship\r\nset \"a\\x41\" 'b'\r\n"), uint64(1))
	f.Add([]byte("*1\r\n$99999999\r\n"), uint64(2))
	f.Add([]byte("*-1\r\n*0\r\n\r\n\"\n"), uint64(3))
	f.Fuzz(func(t *testing.T, sent []byte, seed uint64) {
		const most = 1 << 12
		whole := readAll(NewReader(bytes.NewReader(sent), 100, most))
		random := rand.New(rand.NewPCG(seed, 0))
		r := NewReader(&pieces{bytes.Clone(sent), random}, 100, most)
		if got := readAll(r); got != whole {
			t.Errorf("in pieces %q, at once %q", got, whole)
		}
		if r.Size() > max(2*lineMax, 2*len(sent)+bufferMin, 2*bufferKept) {
			t.Errorf("%d bytes of memory for %d", r.Size(), len(sent))
		}
	})
}

// pieces returns a few bytes per read.
type pieces struct {
	left   []byte
	random *rand.Rand
}

func (p *pieces) Read(b []byte) (int, error) {
	if len(p.left) == 0 {
		return 0, io.EOF
	}
	n := copy(b, p.left[:1+p.random.IntN(len(p.left))])
	p.left = p.left[n:]
	return n, nil
}

func BenchmarkReader(b *testing.B) {
	pipeline := strings.Repeat("*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000042\r\n$3\r\nxxx\r\n", 16)
	in := strings.NewReader(pipeline)
	r := NewReader(in, argsMax, bytesMax)
	for b.Loop() {
		args, err := r.Next()
		if args == nil && err == nil {
			if err = r.Fill(); errors.Is(err, io.EOF) {
				in.Reset(pipeline)
				err = nil
			}
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}

// A reader without memory skips exactly the commands that do not fit, however the stream is cut into reads.
func TestSkip(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var sent, want, got strings.Builder
		for range 10 {
			long := strings.Repeat("*", 2*bufferKept+random.IntN(bufferKept))
			switch random.IntN(4) {
			case 0:
				fmt.Fprintf(&sent, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$0\r\n\r\n", len(long), long)
				want.WriteString("skipped SET\n")
			case 1:
				fmt.Fprintf(&sent, " 'WATCH' %s\r\n", long)
				want.WriteString("skipped WATCH\n")
			case 2:
				sent.WriteString("*901\r\n$3\r\nDEL\r\n" + strings.Repeat("$40\r\n"+long[:40]+"\r\n", 900))
				want.WriteString("skipped DEL\n")
			default:
				sent.WriteString("*1\r\n$4\r\nPING\r\n")
				want.WriteString("PING\n")
			}
		}

		var parts []io.Reader
		for rest := sent.String(); rest != ""; {
			n := min(len(rest), 1+random.IntN(1<<random.IntN(14)))
			parts = append(parts, strings.NewReader(rest[:n]))
			rest = rest[n:]
		}
		r := NewReader(io.MultiReader(parts...), argsMax, bytesMax)
		err := readWithin(t, r, bufferKept<<(seed%2), &got)
		if err != io.EOF || got.String() != want.String() || r.Buffered() != 0 {
			t.Fatalf("seed %d: %v after\n%swant\n%s", seed, err, &got, &want)
		}
	}
}

// The limits of a command also hold while it is skipped.
func TestSkipKeepsTheLimits(t *testing.T) {
	half := fmt.Sprintf("$%d\r\n%s\r\n", bytesMax/2, strings.Repeat("x", bytesMax/2))
	digits := strings.Repeat("1", 2*lineMax)
	for _, sent := range []string{"*2\r\n" + half + half, "*2\r\n" + half + "$" + digits, "*" + digits, digits} {
		err := readWithin(t, NewReader(strings.NewReader(sent), argsMax, bytesMax), bufferKept, io.Discard)
		_, isProtocolError := errors.AsType[Error](err)
		if !isProtocolError {
			t.Errorf("%.20q: %v", sent, err)
		}
	}
}

// readWithin writes the names of r's commands to names, and skips those that need a buffer of more than size bytes.
func readWithin(t *testing.T, r *Reader, size int, names io.Writer) error {
	for {
		args, err := r.Next()
		switch {
		case errors.Is(err, ErrSkipped):
			_, err = fmt.Fprintf(names, "skipped %s\n", args[0])
		case err != nil:
		case args != nil:
			_, err = fmt.Fprintf(names, "%s\n", args[0])
		case r.NextSize() > size:
			r.Skip()
		default:
			err = r.Fill()
		}
		if r.Size() > size {
			t.Fatalf("the buffer has %d bytes", r.Size())
		}
		if err != nil {
			return err
		}
	}
}
