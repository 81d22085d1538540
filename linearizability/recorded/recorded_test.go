package recorded

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// judge returns the verdict, and the lines of the answers that contradict each other.
func judge(t *testing.T, text string) string {
	t.Helper()
	return judgeWithin(t, text, StepsMax/5)
}

func judgeWithin(t *testing.T, text string, stepsMax uint64) string {
	t.Helper()
	parts, err := Read(strings.NewReader(text))
	if err != nil {
		return err.Error()
	}
	j, err := Judge(parts, stepsMax)
	if err != nil {
		t.Fatal(err)
	}
	out := j.Verdict.String()
	for _, id := range j.Contradiction.Ops {
		out += fmt.Sprint(" ", j.Part.Lines[id])
	}
	return out
}

func TestFormats(t *testing.T) {
	for name, tt := range map[string]struct{ text, want string }{
		"JSON": {`{"client":1,"call":10,"return":20,"op":"write","key":"a","value":1}
			{"client":2,"call":30,"return":40,"op":"read","key":"a","value":"1"}
			{"client":2,"call":30,"return":40,"op":"read","key":"b"}`, "ok"},
		"JSON, stale": {`{"client":1,"call":10,"return":20,"op":"write","key":"a","value":1}
			{"client":1,"call":21,"return":29,"op":"write","key":"a","value":2}
			{"client":1,"call":21,"return":29,"op":"write","key":"b","value":2}
			{"client":2,"call":30,"return":40,"op":"read","key":"a","value":1}`, "illegal [2 2] [4 4]"},
		"JSON, at one moment": {`{"client":1,"call":10,"return":20,"op":"write","key":"a","value":1}
			{"client":2,"call":20,"return":40,"op":"read","key":"a"}`, "ok"},
		"JSON, unknown and refused": {`{"client":1,"call":10,"op":"write","key":"a","value":1}
			{"client":3,"call":10,"return":12,"refused":true,"op":"write","key":"a","value":3}
			{"client":2,"call":20,"return":40,"op":"read","key":"a"}
			{"client":2,"call":50,"return":60,"op":"read","key":"a","value":1}`, "ok"},
		"JSON, refused and seen": {`{"client":3,"call":10,"return":12,"refused":true,"op":"write","key":"a","value":3}
			{"client":2,"call":20,"return":40,"op":"read","key":"a","value":3}`, "illegal [2 2]"},
		"JSON, cas and append": {`{"call":1,"return":2,"op":"cas","key":"a","from":1,"to":2,"ok":false}
			{"call":3,"return":4,"op":"append","key":"a","value":"x"}
			{"call":5,"return":6,"op":"append","key":"a","value":"yz"}
			{"call":7,"return":8,"op":"cas","key":"a","from":"xyz","to":"w"}
			{"call":9,"return":10,"op":"read","key":"a","value":"w"}
			{"call":11,"return":12,"op":"delete","key":"a"}
			{"call":13,"return":14,"op":"read","key":"a"}`, "ok"},
		"JSON, with points": {`{"call":1,"return":4,"op":"write","key":"a","value":1,"write":7}
			{"call":2,"return":3,"op":"write","key":"a","value":2,"write":8}
			{"call":5,"return":6,"op":"read","key":"a","value":1,"read":8}`, "illegal"},
		"Jepsen's EDN": {`[{:process 0, :type :invoke, :f :write, :value [x 1], :time 3, :index 0}
			{:process 1, :type :invoke, :f :cas, :value [x [1 2]]}
			#jepsen.history.Op{:process 0, :type :ok, :f :write, :value [x 1]}
			{:process :nemesis, :type :info, :f :start, :value {:a #{1 2}}}
			{:process 1, :type :ok, :f :cas, :value [x [1 2]]}
			{:process 1, :type :invoke, :f :read, :value [x nil]}
			{:process 1, :type :ok, :f :read, :value [x 1]}]`, "illegal [2 5] [6 7]"},
		"Jepsen's log": {"INFO  jepsen.core - Worker 1 starting\n" +
			"INFO [2026-01-02 03:04:05] jepsen worker 0 - jepsen.util 0\t:invoke\t:write\t1\n" +
			"INFO  jepsen.util - 0\t:info\t:write\t:timed-out\n" +
			"INFO  jepsen.util - 1\t:invoke\t:read\tnil\n" +
			"INFO  jepsen.util - 1\t:ok\t:read\t1\n", "ok"},
		"Jepsen's JSON": {`[{"index":0,"process":0,"type":"invoke","f":"write","value":["x",1],"time":3},
			{"process":1,"type":"invoke","f":"cas","value":["x",[1,2]]},
			{"process":0,"type":"ok","f":"write","value":["x",1]},
			{"process":"nemesis","type":"info","f":"start","value":{"a":[1,2]}},
			{"process":1,"type":"ok","f":"cas","value":["x",[1,2]]},
			{"process":1,"type":"invoke","f":"read","value":["x",null]},
			{"process":1,"type":"ok","f":"read","value":["x",1]}]`, "illegal [2 5] [6 7]"},
		"Jepsen's JSON, by line": {`{"process":0,"type":":invoke","f":":write","key":"x","value":{"a":1.50,"b":"\u00e9"}}
			{"process":0,"type":":info","f":":write","key":"x","error":"timeout"}
			{"process":1,"type":":invoke","f":":read","key":"x","value":null}
			{"process":1,"type":":ok","f":":read","key":"x","value":{"b":"é","a":1.5}}`, "ok"},
		"Jepsen's JSON, a transaction": {`{"process":0,"type":"invoke","f":"txn","value":[["r",9,null]]}`,
			"line 1: unknown function :txn; there are :read, :write, :append, :delete and :cas"},
		"Jepsen's JSON, then an operation": {`{"process":0,"type":"invoke","f":"read"}
			{"call":1,"return":2,"op":"read"}`, `line 2: the file begins with Jepsen's events, but this object has no "process"`},
		"control characters": {`{"process":0,"type":"\u001b[2J","f":"read"}`,
			`line 1: unknown type ":\x1b[2J"; there are :invoke, :ok, :fail and :info`},
		"half an array":    {`[{"call":1,"return":2,"op":"read","key":"a"}`, "line 1: " + errTruncated.Error()},
		"half a vector":    {"[{:process 0, :type :invoke, :f :read}\n", "line 2: " + errTruncated.Error()},
		"not an object":    {`[{"call":1,"return":2,"op":"read"},3]`, "line 1: not an operation: expected an object, but found a JSON number"},
		"an array of JSON": {"\ufeff[\r\n{ \"call\":1,\"return\":2,\"op\":\"write\",\"key\":\"a\",\"value\":1} ,\r\n{\n \"call\":3,\n \"return\":4,\"op\":\"read\",\"key\":\"a\"}]", "illegal [2 2] [3 3]"},
		"two on a line":    {`{"call":1,"return":2,"op":"write","key":"a","value":1} {"call":3,"return":4,"op":"read","key":"a"}`, "illegal [1 1] [1 1]"},
		"JSON, a cas from nothing": {`{"call":1,"return":2,"op":"cas","key":"a","from":null,"to":1}
			{"call":3,"return":4,"op":"cas","key":"a","from":null,"to":2}`, "illegal [1 1] [2 2]"},
		"JSON, positions of writes only": {`{"call":1,"return":2,"op":"write","key":"a","value":1,"write":7}
			{"call":3,"return":4,"op":"read","key":"a","value":1}`, "ok"},
		"JSON, a position that nobody was told": {`{"call":1,"return":2,"op":"write","key":"a","value":1,"write":7}
			{"call":3,"op":"write","key":"a","value":2}
			{"call":5,"return":6,"op":"read","key":"a","value":2,"read":8}`, "ok"},
		"EDN over several lines": {`; a comment with {
			({:process 0, :type :invoke,
			  :f :write, :value {:a 1, :b "}"}} {:process 0, :type :ok, :f :write, :value {:b "}", :a 1}}
			 ; another
			 {:process 0, :type :invoke, :f :read, :value nil}{:process 0, :type :ok, :f :read, :value nil})`, "illegal [2 3] [5 5]"},
		"EDN, pairs that are values": {`{:process 0, :type :invoke, :f :write, :value [1 2]}
			{:process 0, :type :ok, :f :write, :value [1 2]}
			{:process 0, :type :invoke, :f :read, :value nil}
			{:process 0, :type :ok, :f :read, :value [1 2]}`, "ok"},
		"EDN, a cas from nothing": {`{:process 0, :type :invoke, :f :cas, :value ["x" nil 1]}
			{:process 0, :type :ok, :f :cas, :value ["x" nil 1]}
			{:process 0, :type :invoke, :f :cas, :value ["x" 1 2]}
			{:process 0, :type :ok, :f :cas, :value ["x" 1 2]}`, "ok"},
		"EDN, a set": {`{:process 0, :type :invoke, :f :write, :value #{1 2}}
			{:process 0, :type :ok, :f :write, :value #{2 1}}
			{:process 0, :type :invoke, :f :read}
			{:process 0, :type :ok, :f :read, :value #{2 1}}`, "ok"},
		"Jepsen's history.txt": {"0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n:nemesis\t:info\t:start\t\"Cut\n1\t:invoke\t:read\tnil\n1\t:ok\t:read\t2\n", "illegal [4 5]"},
		"EDN, with versions": {`{:process 0, :type :invoke, :f :write, :value [0 [nil 3]]}
			{:process 0, :type :ok, :f :write, :value [0 [1 3]]}`, "line 2: the :write of [nil 3] was answered with another value, [1 3]"},
		"EDN, with versions and without keys": {`{:process 0, :type :invoke, :f :write, :value [nil 3]}
			{:process 0, :type :ok, :f :write, :value [1 3]}`,
			`line 2: the :write on the key "" was answered for another key or with a version, "1"`},
		"EDN, an answer for another key": {`{:process 0, :type :invoke, :f :read, :key :a}
			{:process 0, :type :ok, :f :read, :key :b}`,
			`line 2: the :read on the key ":a" was answered for another key or with a version, ":b"`},
		"EDN, an answer without its key": {`{:process 0, :type :invoke, :f :write, :value [a 1]}
			{:process 0, :type :ok, :f :write}
			{:process 0, :type :invoke, :f :read, :value [a nil]}
			{:process 0, :type :ok, :f :read, :value 1}`, "ok"},
		"JSON, large indexes": {`{"call":1,"return":2,"op":"write","value":1,"write":9223372036854775807}
			{"call":3,"return":4,"op":"write","value":2,"write":9223372036854775808}`, "ok"},
		"EDN, a transaction": {`{:process 0, :type :invoke, :f :read, :value [[:r 9 nil]]}`,
			"line 1: this :read is a transaction; only operations on one key are supported"},
		"a write that is not ok": {`{"call":1,"return":2,"op":"write","key":"a","value":1,"ok":false}`,
			`line 1: only a cas can have "ok":false; a write that surely took no effect has "refused":true, and one that perhaps did has no return`},
		"a time with a point": {`{"call":1.5,"return":2,"op":"read","key":"a"}`, "line 1: call must be a whole number (times cannot be negative), but is a number 1.5"},
		"a name of a client":  {`{"client":"w","call":1,"return":2,"op":"read","key":"a"}`, "line 1: client must be a whole number (times cannot be negative), but is a string"},
		"half a line":         {"{\"call\":1,\"return\":2,\"op\":\"read\",\"key\":\"a\"}\n{\"call\":", "line 2: unexpected EOF"},
		"no time":             {`{"op":"read","key":"a"}`, "line 1: it has no call, the time at which the client asked"},
		"an unknown field":    {`{"call":1,"return":2,"op":"read","key":"a","val":1}`, `line 1: json: unknown field "val"`},
		"an unknown op":       {`{"call":1,"return":2,"op":"reed","key":"a"}`, `line 1: unknown op "reed"; there are read, write, append, delete and cas`},
		"a return too soon":   {`{"call":3,"return":2,"op":"read","key":"a"}`, "line 1: it returns before it is called"},
		"two at once":         {"{:process 0, :type :invoke, :f :read}\n{:process 0, :type :invoke, :f :read}", "line 2: process 0 already has an operation in flight"},
		"an answer to nobody": {"{:process 0, :type :ok, :f :read}", "line 1: process 0 has no operation in flight"},
		"something else":      {"once upon a time", "it has no operations in any supported format"},
		"nothing":             {"", "it has no operations in any supported format"},
	} {
		if got := judge(t, tt.text); got != tt.want {
			t.Errorf("%s: %s\nwant %s", name, got, tt.want)
		}
	}
}

// A file written by History can be checked too, with the KV model.
func TestOwnHistory(t *testing.T) {
	var h linearizability.History
	h.GiveUp(h.Call(1, 5, []byte("no command")), 6)
	var b bytes.Buffer
	if err := h.Write(&b, linearizability.KV{}); err != nil {
		t.Fatal(err)
	}
	if got := judge(t, b.String()); got != "ok" {
		t.Error(got)
	}
	if got := judge(t, `{"version":1,"operations":null}`); got != "ok" {
		t.Errorf("no operations: %s", got)
	}
	for _, first := range []string{b.String(), strings.TrimSpace(b.String())} {
		if got := judge(t, first+b.String()); got != errAfterHistory.Error() {
			t.Errorf("two histories in one file: %s", got)
		}
	}
}

// The spellings in one row are the same string, and different rows are different strings, valid Unicode or not.
func TestJSONStrings(t *testing.T) {
	rows := [][]string{
		{`\udc80`, `\uDC80`}, {`\udc81`}, {`\ud83d`}, {"\xe4"}, {"\xf6"}, {"\ufffd", `\ufffd`}, {"ä", `\u00e4`},
		{"😀", `\ud83d\ude00`}, {`/`, `\/`},
		{`\\\"\b\f\n\r\t`, `\u005c\u0022\u0008\u000c\u000a\u000d\u0009`}, {`\\u00e4`},
	}
	const events = `{"process":0,"type":"invoke","f":"write","value":%s} {"process":0,"type":"ok","f":"write"}
		{"process":0,"type":"invoke","f":"read"} {"process":0,"type":"ok","f":"read","value":%s}`
	for place, format := range map[string]string{
		"value": `{"call":1,"return":2,"op":"write","value":"%s"} {"call":3,"return":4,"op":"read","value":"%s"}`,
		"key": `{"call":1,"return":2,"op":"write","key":"%s","value":1}
			{"call":3,"return":4,"op":"read","key":"%s","value":1}`,
		"event's value": strings.ReplaceAll(events, "%s", `"%s"`),
		"field's name":  strings.ReplaceAll(events, "%s", `{ "a" : null , "%s" : 1 }`),
	} {
		for i, row := range rows {
			for k, other := range rows {
				read := other[len(other)-1]
				want := "illegal"
				if i == k {
					want = "ok"
				}
				if got := judge(t, fmt.Sprintf(format, row[0], read)); !strings.HasPrefix(got, want) {
					t.Errorf("%s: %q is written and %q is read: %s, want %s", place, row[0], read, got, want)
				}
			}
		}
	}
}

// lamp is the model of a user's own state machine.
type lamp struct{ linearizability.Register }

// A file written by History is checked against its own model or not at all.
func TestOwnHistoryOfAnotherModel(t *testing.T) {
	write := linearizability.RegisterCall{Op: linearizability.RegisterWrite, A: "on"}
	read := linearizability.RegisterCall{Op: linearizability.RegisterRead}
	var h linearizability.History
	h.Return(h.Call(1, 1, write.Input()), 2, linearizability.Done(true))
	h.Return(h.Call(1, 3, read.Input()), 4, linearizability.Found("off", true))

	for _, tt := range []struct {
		model linearizability.Model
		want  string
	}{
		{linearizability.Register{}, "illegal [3 3]"},
		{lamp{}, `this is the history of your own state machine, with the model "recorded.lamp"; ` + ownModelRemedy},
		{nil, "this is the history of another state machine than the key-value store; " + ownModelRemedy},
	} {
		var b bytes.Buffer
		if err := h.Write(&b, tt.model); err != nil {
			t.Fatal(err)
		}
		if got := judge(t, b.String()); got != tt.want {
			t.Errorf("%T: %s\nwant %s", tt.model, got, tt.want)
		}
	}
}

// porcupine's test histories, some of them recorded by Jepsen, get their known verdicts with short counterexamples.
func TestPublicHistories(t *testing.T) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/anishathalye/porcupine").Output()
	if err != nil {
		t.Skip("the source of porcupine is not here: ", err)
	}
	dir := strings.TrimSpace(string(out))
	tests, err := os.ReadFile(filepath.Join(dir, "porcupine_test.go"))
	if err != nil {
		t.Skip("porcupine comes without its tests: ", err)
	}
	known := map[string]string{}
	for _, m := range regexp.MustCompile(`checkJepsen\(t, (\d+), (\w+)\)`).FindAllStringSubmatch(string(tests), -1) {
		known[fmt.Sprintf("jepsen/etcd_%03s.log", m[1])] = m[2]
	}
	for _, m := range regexp.MustCompile(`checkKv\(t, "([^"]+)", (\w+), true\)`).FindAllStringSubmatch(string(tests), -1) {
		known["kv/"+m[1]+".txt"] = m[2]
	}
	if len(known) < 100 {
		t.Errorf("only %d verdicts are known", len(known))
	}
	answersMax := map[string]int{"jepsen": 8, "kv": 12}
	for i, name := range slices.Sorted(maps.Keys(known)) {
		if i%testsize.Pick(10, 1) != 0 {
			continue
		}
		ok := known[name]
		text, err := os.ReadFile(filepath.Join(dir, "test_data", filepath.FromSlash(name)))
		if err != nil {
			t.Fatal(err)
		}
		got := judgeWithin(t, string(text), StepsMax)
		if (got == "ok") != (ok == "true") || strings.HasPrefix(got, "unknown") {
			t.Errorf("%s: %s, but it is linearizable: %s", name, got, ok)
		}
		if strings.Count(got, "[") > answersMax[path.Dir(name)] {
			t.Errorf("%s: the counterexample is too long: %s", name, got)
		}
	}
}

// Whatever a file holds, reading it ends with a history or an error, and neither takes much more memory than the file.
func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"client":1,"call":10,"return":20,"op":"write","key":"a","value":1}`))
	f.Add([]byte(`{"client":1,"call":10,"return":20,"op":"cas","key":"a","from":1,"to":"2","ok":false,"write":3}`))
	f.Add([]byte("{:process 0, :type :invoke, :f :cas, :value [x [1 2]]}\n{:process 0, :type :ok, :f :cas, :value [x [1 2]]}"))
	f.Add([]byte("INFO  jepsen.util - 0\t:invoke\t:write\t1\nINFO  jepsen.util - 0\t:fail\t:write\t\"\\u00e9\""))
	f.Add([]byte(writeThenRead(`#_#{\] ##Inf} ^:a #:b{:c #"\d"}`, `#a ("\ud83d\ude00\12" 1.50 +1N \o12)`)))
	f.Add([]byte(`{"version":1,"operations":[{"client":0,"call":[5,1],"outcome":"unknown","input":"AA=="}]}`))
	f.Add([]byte(`[{"process":0,"type":"invoke","f":"cas","value":["x",[1,{"a":2}]]},{"process":0,"type":"ok","f":"cas"}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		parts, err := Read(bytes.NewReader(b))
		if err != nil {
			return
		}
		if _, err := Judge(parts, 1000); err != nil {
			t.Fatal(err)
		}
	})
}
