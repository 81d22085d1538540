package recorded

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
)

// staleRead has the same violation in each format, in lines 2 and 3 or in lines 2 to 5.
var staleRead = map[string]struct{ text, want string }{
	"JSON": {`[
		{"call":1,"return":2,"op":"write","key":"é","value":1},
		{"call":3,"return":4,"op":"read","key":"é"}]`, "illegal [2 2] [3 3]"},
	"Jepsen's JSON": {`[
		{"process":1,"type":"invoke","f":"write","value":1},
		{"process":1,"type":"ok","f":"write","value":1},
		{"process":2,"type":"invoke","f":"read"},
		{"process":2,"type":"ok","f":"read","value":null}]`, "illegal [2 3] [4 5]"},
	"EDN": {`[ ; a comment
		{:process 1, :type :invoke, :f :write, :value \é} #_{:process 1, :type :fail}
		{:process 1, :type :ok, :f :write, :error "a \" b", :end \newline} ; another
		{:process 2, :type :invoke, :f :read}
		#jepsen.history.Op{:process 2, :type :ok, :f :read, :value nil}]`, "illegal [2 3] [4 5]"},
	"log": {`starting
		1 :invoke :write 1
		1 :ok :write 1
		2 :invoke :read nil
		2 :ok :read nil`, "illegal [2 3] [4 5]"},
}

func TestLineEndsAndEncodings(t *testing.T) {
	for name, tt := range staleRead {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			text := strings.ReplaceAll(tt.text, "\n", end)
			wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
			if err != nil {
				t.Fatal(err)
			}
			for _, file := range []string{text, "\ufeff" + text, string(wide)} {
				if got := judge(t, file); got != tt.want {
					t.Errorf("%s, %q: %s, want %s", name, file, got, tt.want)
				}
			}
		}
	}
}

// The result does not depend on where in the text the first buffer ends.
func TestBufferBoundaries(t *testing.T) {
	for _, name := range []string{"EDN", "log"} { // encoding/json has a buffer of its own
		tt := staleRead[name]
		first, rest, _ := strings.Cut(strings.ReplaceAll(tt.text, "\n", "\r\n"), "\r")
		for cut := range len(rest) {
			padding := strings.Repeat(" ", bufferBytes-len(first)-cut)
			if got := judge(t, first+padding+"\r"+rest); got != tt.want {
				t.Fatalf("%s, cut after %q: %s, want %s", name, rest[:cut], got, tt.want)
			}
		}
	}
}

// A mistake is reported before the rest of the file is read, and a failed read is not taken for the end of the file.
func TestReadsAsStream(t *testing.T) {
	errDisk := errors.New("the disk has failed")
	for _, tt := range []struct{ good, bad string }{
		{`{"call":%d,"op":"read"}`, `{"call":1,"op":"reed"}`},
		{`{"process":%d,"type":"invoke","f":"read"}`, `{"process":0,"type":"invoke","f":"reed"}`},
		{`{:process %d :type :invoke :f :read}`, `{:process 0 :type :invoke :f :reed}`},
		{`%d :invoke :read nil`, `0 :invoke :reed nil`},
	} {
		var lines strings.Builder
		for i := 1; lines.Len() < 3*bufferBytes; i++ {
			fmt.Fprintf(&lines, tt.good+"\n", i)
		}
		read := func(text string) error {
			_, err := Read(io.MultiReader(strings.NewReader(text), iotest.ErrReader(errDisk)))
			return err
		}
		if err := read(lines.String()); !errors.Is(err, errDisk) {
			t.Errorf("%s: %v, want the error of the disk", tt.good, err)
		}
		if err := read(tt.bad + "\n" + lines.String()); err == nil || !strings.Contains(err.Error(), "reed") {
			t.Errorf("%s: %v, want the mistake in line 1", tt.bad, err)
		}
	}
}

func TestWrongFilesAreNotReadToTheirEnd(t *testing.T) {
	testsize.Slow(t)
	for _, tt := range [][2]string{{"", "\x00"}, {"\xff\xfe", "\x4e"}, {`{"a":"`, "x"}, {`{"version":1,"a":"`, "x"}, {`{:a "`, "x"}, {";", "x"}} {
		in := strings.NewReader(tt[0] + strings.Repeat(tt[1], unrecognizedBytesMax+4*bufferBytes))
		if _, err := Read(in); err == nil || in.Len() == 0 {
			t.Errorf("%q: %v, with %d bytes left", tt, err, in.Len())
		}
	}
}

func TestLaterOperationsMayBeLonger(t *testing.T) {
	testsize.Slow(t)
	long := strings.Repeat("x", unrecognizedBytesMax)
	for _, format := range []string{
		`{"call":1,"op":"read"} {"call":2,"op":"write","value":"%s"}`,
		`{:process 1 :type :invoke :f :read} {:process 2 :type :invoke :f :write :value "%s"}`,
		"1 :invoke :read nil\n2 :invoke :write \"%s\"",
		`{"version":1,"model":"register","operations":[{"call":[1,1],"outcome":"unknown","text":"%s"}]}`,
	} {
		if _, err := Read(strings.NewReader(fmt.Sprintf(format, long))); err != nil {
			t.Errorf("%s: %v", format, err)
		}
	}
}

func TestHugeCollectionIsNotAHistory(t *testing.T) {
	_, err := Read(strings.NewReader("{:a [" + strings.Repeat("1 ", 2*operationValuesMax)))
	if err == nil || !strings.Contains(err.Error(), "elements") {
		t.Errorf("Read returns %v", err)
	}
}
