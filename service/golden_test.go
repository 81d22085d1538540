package service_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

var printGolden = flag.Bool("print-golden", false, "print the transcript of TestGoldenReplies")

// label has its own text, which the default digest hashes as JSON.
type label struct{ text string }

func (l label) MarshalText() ([]byte, error) { return []byte(l.text), nil }

func (l *label) UnmarshalText(text []byte) error {
	l.text = string(text)
	return nil
}

type stamps struct {
	At    time.Time     `json:"at"`
	After time.Duration `json:"after"`
}

// awkward has the kinds of value whose JSON could depend on the Go release.
type awkward struct {
	stamps
	Text   string
	TEXT   string
	Label  label
	Float  float64
	Small  float32
	Big    uint64  `json:",string"`
	Ratio  float64 `json:",string"`
	Number json.Number
	Bytes  []byte
	Pair   [2]int
	Raw    json.RawMessage
	ByText map[string]int
	ByInt  map[int]*stamps
	Next   *awkward `json:"next,omitempty"`
}

func newAwkward() *service.Service[[]awkward] {
	s := &service.Service[[]awkward]{Name: "awkward"}
	service.Command(s, "keep", func(all *[]awkward, _ service.Entry, a awkward) (awkward, error) {
		*all = append(*all, a)
		return a, nil
	})
	// Bytes need not be valid UTF-8, as after a string was cut in the middle of a character.
	service.Command(s, "spell", func(all *[]awkward, _ service.Entry, b []byte) ([]any, error) {
		*all = append(*all, awkward{Label: label{string(b)}, Raw: []byte("0")})
		return []any{string(b), label{string(b)}, map[string]int{string(b): 1}, json.RawMessage(`"` + string(b) + `"`)}, nil
	})
	service.Command(s, "echo", func(_ *[]awkward, _ service.Entry, a any) (any, error) { return a, nil })
	service.Command(s, "root", func(_ *[]awkward, _ service.Entry, x float64) (float64, error) { return math.Sqrt(x), nil })
	service.Command(s, "year", func(_ *[]awkward, _ service.Entry, year int) (time.Time, error) {
		return time.Date(year, 1, 2, 3, 4, 5, 6, time.UTC), nil
	})
	return s
}

var awkwardCalls = []string{
	`keep `, `keep null`, `keep {"Text":"<a href='x'>&amp;</a> \u2028\u2029 \u0000\b\f\u007f \/ é😀"}`,
	"keep {\"Text\":\"\xff\xed\xa0\x80 \\ud800 \\udc00\\ud800 \\ufffd\",\"Label\":\"\xf0\x9f<\"}",
	`keep {"text":"a"}`, `keep {"TEXT":"a","Text":"b","tExt":"c"}`, `keep {"\u017Fmall":1,"a_t":1,"unknown":{}}`,
	`keep {"Float":1,"Float":null,"Pair":[1,2,3],"Pair":[4],"ByText":{"a":1},"ByText":{"b":2,"b":null}}`,
	`keep {"next":{"Text":"a"},"next":{"Float":2},"ByInt":{"1":{"after":1},"01":{},"-10":null,"9":{},"10":{}}}`,
	`keep {"ByText":{"\uffff":1,"😀":2,"<":3,"=":4,"\n":5,"":6,"Z":7,"a":8}}`,
	`keep {"Float":-0,"Small":1e-7,"Number":-0.0e+01}`, `keep {"Float":1e21,"Small":16777217,"Ratio":"1e-7"}`,
	`keep {"Float":0.1e-400,"Small":0.1,"Big":"18446744073709551615"}`, `keep {"Float":123456789012345678901}`,
	`keep {"Bytes":"AQ\nJ="}`, `keep {"Bytes":[1,2]}`, `keep {"Bytes":"","ByText":{}}`,
	"keep {\"Raw\": { \"a\" : \"<\u2028\\u2028\\u0041\", \"a\":1.0 }, \"Text\":\"\u2028\"}",
	`keep {"at":"2020-01-02T03:04:05,50+01:00","after":-1}`,
	`keep {"Float":1e400}`, `keep {"Small":1e39}`, `keep {"Pair":[1.0]}`, `keep {"Big":1}`, `keep {"Bytes":"AQI"}`,
	`keep {"ByInt":{"a":{}}}`, `keep {"Number":"a"}`, `keep {"at":"today"}`, `keep {"Text":1}`, `keep {`, `keep {} {}`,
	`echo {"b":[1e2,9007199254740993,"\ud800",null],"a":{},"b":1e-7,"B":true}`,
	`root 2`, `root -1`, `year 2020`, `year 10000`,
	`spell "YQ=="`, `spell "PP8m"`, `spell "77+94oCo4oA="`,
}

// The transcript was written by commit 3456f39, built with Go 1.26. Replicas of every later build, with any Go release,
// must have the same replies, digests and snapshot, or they could not share a cluster.
func TestGoldenReplies(t *testing.T) {
	m := must(newAwkward().Machine(""))
	var got strings.Builder
	for i, line := range awkwardCalls {
		name, argument, _ := strings.Cut(line, " ")
		reply := m.Apply(uint64(i+1), 1, (&machine.Call{Name: name, Argument: []byte(argument)}).Encode(), nil)
		fmt.Fprintf(&got, "%+q\n\t%+q\n\t%016x\n", line, reply, m.Digest())
	}
	var snapshot bytes.Buffer
	must(m.Snapshot().WriteTo(&snapshot))
	fmt.Fprintf(&got, "%+q\n", snapshot.Bytes())
	restored := must(newAwkward().Machine(""))
	must(0, restored.Restore(&snapshot))
	fmt.Fprintf(&got, "%016x\n", restored.Digest())
	if *printGolden {
		fmt.Print(got.String())
	}
	lines, want := strings.Split(got.String(), "\n"), strings.Split(string(must(os.ReadFile("testdata/replies.txt"))), "\n")
	if len(lines) != len(want) {
		t.Fatalf("%d lines, want %d", len(lines), len(want))
	}
	for i := range want {
		if lines[i] != want[i] {
			t.Errorf("line %d:\ngot  %s\nwant %s", i+1, lines[i], want[i])
		}
	}
}

// Go 1.27 decodes these arguments and Go 1.26 does not, so in the log they would make replicas diverge.
func TestAmbiguousArgumentsStayOutOfTheLog(t *testing.T) {
	t.Parallel()
	l := newLone(t)
	defer l.start(newAwkward().Run)()
	for _, argument := range []string{`{"ByInt":{"null":{}}}`, `{"Ratio":"+1"}`, `{"next":{"ratio":"NaN"}}`,
		`{"ByInt":{"1":{"at":"2020-01-02T03:04:05\u002b01:00"}}}`} {
		l.want("400", "POST /v1/call/keep", argument)
	}
	l.want("200", "POST /v1/call/keep", `{"ByInt":{"1":{"at":"2020-01-02T03:04:05+01:00"}},"Ratio":"-1","Text":"\u002b"}`)
}
