package recorded

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// A stampedEvent is an event of a generated history.
type stampedEvent struct {
	process        int
	kind, f, value string
	index          int
}

// concurrentEvents returns a history of three clients, whose reads are sometimes stale.
func concurrentEvents(r *rand.Rand) (events []stampedEvent) {
	values := []string{"1"}
	inFlight := map[int]stampedEvent{}
	for index := range 24 {
		process := r.IntN(3)
		e, busy := inFlight[process]
		switch {
		case busy && e.f == "write":
			values = append(values, e.value)
		case busy:
			e.value = values[max(0, len(values)-1-r.IntN(5)/4)]
		case r.IntN(2) == 0:
			e = stampedEvent{process: process, f: "write", value: fmt.Sprint(index + 2)}
		default:
			e = stampedEvent{process: process, f: "read", value: "0"}
		}

		e.index = index
		e.kind = "invoke"
		inFlight[process] = e
		if busy {
			e.kind = "ok"
			delete(inFlight, process)
		}
		events = append(events, e)
	}
	return events
}

func verdictWithInitial(t *testing.T, text, initial string) linearizability.Verdict {
	t.Helper()
	f, err := ReadWith(strings.NewReader(text), Options{Initial: &initial})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	j, err := Judge(f.Parts, StepsMax)
	if err != nil {
		t.Fatal(err)
	}
	return j.Verdict
}

func TestJoinedFilesKeepTheirVerdicts(t *testing.T) {
	const (
		edn  = "{:process %d :type :%s :f :%s :value %s "
		json = `{"process":%d,"type":"%s","f":"%s","value":%s,`
	)
	// The arguments are the index in the whole history, and that in the client's file.
	formats := [][2]string{
		{edn, ":index %[1]d}"},
		{edn, ":time %[1]d000000000}"},
		{edn, ":time %[1]d}"},
		{edn, ":index %[1]d :time %[1]d000}"},
		{edn, ":index %[2]d :time %[1]d000}"},
		{edn, `:time #inst "2030-01-01T00:00:%02[1]dZ"}`},
		{json, `"index":%[1]d}`},
		{json, `"time":17%02[1]d.25}`},
	}

	verdicts := map[linearizability.Verdict]int{}
	for seed := range uint64(60) {
		events := concurrentEvents(rand.New(rand.NewPCG(seed, 0)))
		joined := slices.Clone(events)
		slices.SortStableFunc(joined, func(a, b stampedEvent) int { return a.process - b.process })

		for _, format := range formats {
			write := func(events []stampedEvent) (text string) {
				own := map[int]int{}
				for _, e := range events {
					text += fmt.Sprintf(format[0], e.process, e.kind, e.f, e.value)
					text += fmt.Sprintf(format[1], e.index, own[e.process]) + "\n"
					own[e.process]++
				}
				return text
			}
			want := verdictWithInitial(t, write(events), "1")
			verdicts[want]++
			got := verdictWithInitial(t, write(joined), "1")
			indexed := strings.Contains(format[1], "index %[1]d") || strings.Contains(format[1], `"index"`)
			if got != want && (indexed || got != linearizability.Unknown) {
				t.Fatalf("seed %d: got %v, want %v:\n%s", seed, got, want, write(joined))
			}
		}
	}
	if verdicts[linearizability.Ok] == 0 || verdicts[linearizability.Illegal] == 0 {
		t.Errorf("the generator reaches only %v", verdicts)
	}
}

// repeatedTimes returns three clocks by which each answer has the time of its invocation. A second ends only while no
// operation is in flight. racing is like copies, but consecutive invocations have read the clock in reverse order.
func repeatedTimes(events []stampedEvent) (seconds, copies, racing []int) {
	invoked := map[int]int{} // by process
	second := 1
	for i, e := range events {
		seconds = append(seconds, second)
		switch {
		case e.kind != "invoke":
			copies = append(copies, invoked[e.process])
			racing = append(racing, racing[invoked[e.process]])
			delete(invoked, e.process)
		default:
			invoked[e.process] = i
			copies = append(copies, i)
			racing = append(racing, 10*(i+1))
			if i > 0 && events[i-1].kind == "invoke" {
				racing[i] = racing[i-1] - 1
			}
		}
		if len(invoked) == 0 {
			second++
		}
	}
	return seconds, copies, racing
}

func TestRepeatedTimes(t *testing.T) {
	verdicts := map[linearizability.Verdict]int{}
	for seed := range uint64(200) {
		events := concurrentEvents(rand.New(rand.NewPCG(seed, 1)))
		seconds, copies, racing := repeatedTimes(events)
		verdict := func(events []stampedEvent, time func(stampedEvent) int) linearizability.Verdict {
			text := ""
			for _, e := range events {
				text += fmt.Sprintf("{:process %d :type :%s :f :%s :value %s :time %d}\n", e.process, e.kind, e.f, e.value, time(e))
			}
			return verdictWithInitial(t, text, "1")
		}

		want := verdict(events, func(e stampedEvent) int { return e.index })
		verdicts[want]++
		for name, times := range map[string][]int{"seconds": seconds, "copies": copies, "racing copies": racing} {
			if got := verdict(events, func(e stampedEvent) int { return times[e.index] }); got != want {
				t.Errorf("seed %d, with %s: got %v, want %v", seed, name, got, want)
			}
		}

		// Files of one second each, with their own clients, are joined in the wrong order.
		joined := slices.Clone(events)
		for i := range joined {
			joined[i].process += 3 * seconds[i]
		}
		if want == linearizability.Ok {
			slices.SortStableFunc(joined, func(a, b stampedEvent) int { return seconds[b.index] - seconds[a.index] })
			if verdict(joined, func(e stampedEvent) int { return seconds[e.index] }) == linearizability.Illegal {
				t.Errorf("seed %d: joining the files makes a violation", seed)
			}
		}
	}
	if verdicts[linearizability.Ok] == 0 || verdicts[linearizability.Illegal] == 0 {
		t.Errorf("the generator reaches only %v", verdicts)
	}
}

func TestStaleReadInJoinedLogsWithWholeSeconds(t *testing.T) {
	const joined = `{:process 1 :type :invoke :f :read :time 5} %s {:process 1 :type :ok :time 5}
		{:process 2 :type :invoke :f :write :value 1 :time 1} {:process 2 :type :ok :time 1}`
	for _, otherThread := range []string{"", "{:process 3 :type :invoke :f :read :time 6} {:process 3 :type :ok :time 6}"} {
		if got := judge(t, fmt.Sprintf(joined, otherThread)); !strings.HasPrefix(got, "unknown") {
			t.Errorf("with %q: %s", otherThread, got)
		}
	}
}

func TestStampsThatContradictTheLines(t *testing.T) {
	const staleRead = `{:process 0 :type :invoke :f :write :value 1 %s}
		{:process 0 :type :ok :f :write :value 1 %s}
		{:process 1 :type :invoke :f :read %s}
		{:process 1 :type :ok :f :read :value nil %s}`
	const violation = "illegal [1 2] [3 4]"
	for _, c := range []struct {
		name   string
		stamps [4]string
		want   string
	}{
		{"a small inversion", [...]string{":time 0", ":time 5000100000", ":time 5000000000", ":time 9000000000"}, "unknown"},
		{"a large one", [...]string{":time 0", ":time 6", ":time 5", ":time 9"}, "unknown"},
		{"one that does not matter", [...]string{":time 2", ":time 1", ":time 5", ":time 9"}, violation},
		{"whole seconds", [...]string{":time 2", ":time 2", ":time 1", ":time 1"}, "unknown"},
		{"indexes of operations", [...]string{":index 1", ":index 1", ":index 0", ":index 0"}, violation},
		{"indexes of a log", [...]string{"", ":index 7", "", ":index 6"}, violation},
		{"the time confirms the lines", [...]string{":index 2 :time 1", ":index 3 :time 2", ":index 0 :time 3", ":index 1 :time 4"},
			"unknown"},
		{"a coarse clock", [...]string{":time 1", ":time 1", ":time 1", ":time 1"}, violation},
		{"fields that were not set", [...]string{":index 0 :time 5", ":index -1 :time -1", ":time nil", ":time :later"}, violation},
		{"only some times", [...]string{":time 9", "", ":time 1", ""}, "unknown"},
		{"indexes that start again", [...]string{":index 0", ":index 1", ":index 0", ":index 1"},
			"line 3: its :index is before that of line 2, and there is no :time"},
		{"the index confirms the lines", [...]string{":index 0 :time 5", ":index 1 :time 6", ":index 2 :time 1", ":index 3 :time 2"},
			violation},
		{"an answer precedes its invocation", [...]string{":index 1", ":index 0", ":index 2", ":index 3"},
			"line 2: its :index is before that of line 1, which is an event of the same process"},
	} {
		got := judge(t, fmt.Sprintf(staleRead, c.stamps[0], c.stamps[1], c.stamps[2], c.stamps[3]))
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestEveryClientCounts(t *testing.T) {
	const staleRead = `{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok}
		{:process %[1]s :type :invoke :f :read} {:process %[1]s :type :ok}`
	for process, want := range map[string]string{
		"1.0": "illegal", `"1"`: "illegal", `"reader"`: "unknown", ":reader": "unknown", "[1 2]": "unknown", ":nemesis": "ok",
	} {
		if got := judge(t, fmt.Sprintf(staleRead, process)); !strings.HasPrefix(got, want) {
			t.Errorf("with the process %s: %s, want %s", process, got, want)
		}
	}
}

func TestProcessesWithNames(t *testing.T) {
	operation := func(process, f, value string) string {
		return fmt.Sprintf("{:process %[1]s :type :invoke :f %[2]s :value %[3]s}\n{:process %[1]s :type :ok :f %[2]s :value %[3]s}\n",
			process, f, value)
	}
	write := operation("0", ":write", "1")
	read := operation("0", ":read", "1")
	for _, c := range []struct{ name, text, want string }{
		{"a fault deletes a pod", write + operation(":chaos", ":delete", `"pod-1"`) + read, "ok"},
		{"a fault may write a file", write + operation(":chaos", ":write", `"junk"`) + read, "unknown"},
		{"a client writes", operation(":a", ":write", "1") + read, "ok"},
		{"the violation is another's", write + operation(":a", ":read", "1") + operation("0", ":read", "2"), "illegal"},
		{"all clients have names", operation(":a", ":write", "1") + operation(":b", ":read", "nil"), "illegal"},
		{"a client begins with a transaction", write + operation(":b", ":txn", "[[:r :x 7]]") + operation(":b", ":read", "1"),
			"line 3: this operation is not supported, and line 5 shows that its process :b is a client"},
	} {
		got := judge(t, c.text)
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestInitialValue(t *testing.T) {
	for text, want := range map[string]linearizability.Verdict{
		`{"call":0,"return":0,"op":"read","key":"a","value":0} {"call":0,"return":1,"op":"cas","key":"b","from":0,"to":1}`: linearizability.Ok,
		`{"call":0,"return":0,"op":"read"}`: linearizability.Illegal,
		`{"call":1,"return":2,"op":"write","value":1} {"call":3,"return":4,"op":"read","value":0}`:                    linearizability.Illegal,
		`{"call":1,"return":2,"op":"append","value":1} {"call":3,"return":4,"op":"read","value":"01"}`:                linearizability.Ok,
		`{"call":1,"return":2,"op":"read","value":0,"read":0} {"call":3,"return":4,"op":"write","value":1,"write":1}`: linearizability.Ok,
		`{"call":1,"return":2,"op":"write","value":1,"write":0} {"call":3,"return":4,"op":"read","value":1,"read":0}`: linearizability.Ok,
	} {
		if got := verdictWithInitial(t, text, "0"); got != want {
			t.Errorf("%s: %v, want %v", text, got, want)
		}
	}
}

func TestCommentsAreExplained(t *testing.T) {
	for _, text := range []string{
		"# run 7\n\n" + `{"call":1,"return":2,"op":"read"}`,
		"// run 7\r\n// of 9\r\n[" + `{"process":0,"type":"invoke","f":"read"}]`,
		"; run 7\n;\n" + `{"call":1,"return":2,"op":"read"}`,
		"// run 7\n\n{:process 0 :type :invoke :f :read}",
	} {
		if got := judge(t, text); !strings.HasPrefix(got, "the operations begin at line 3") {
			t.Errorf("%q: %s", text, got)
		}
	}
}
