package simtest_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"regexp"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

// A catalog keeps its items in a map, a linked list and a tree. Only Log and Next are in snapshots, and a restore leaves
// harmless traces in many places.
type catalog struct {
	Log  []string
	Next int // the number of the next item

	restores, hits int
	rare           bool
	byName         map[string]*item
	head, tail     *item
	root           *branch
	highest        string
	ids            []int
}

type item struct {
	name       string
	loaded     bool
	size       int // local, unlike that of a branch
	prev, next *item
}

type branch struct {
	name        string
	size        int
	stats       struct{ warm bool }
	left, right *branch
}

func newCatalog() *catalog { return &catalog{byName: map[string]*item{}} }

func (c *catalog) add(name string, loaded bool) {
	it := &item{name: name, loaded: loaded, prev: c.tail}
	if loaded {
		it.size = 1
	}
	if c.tail == nil {
		c.head = it
	} else {
		c.tail.next = it
	}
	c.tail = it
	c.byName[name] = it

	at := &c.root
	for *at != nil {
		(*at).size++
		if name < (*at).name {
			at = &(*at).left
		} else {
			at = &(*at).right
		}
	}
	*at = &branch{name: name}
	(*at).stats.warm = !loaded
}

func (c *catalog) Apply(_, _ uint64, command, reply []byte) []byte {
	if name := string(command); c.byName[name] == nil {
		c.Log = append(c.Log, name)
		c.add(name, false)
		c.highest = max(c.highest, name)
		c.Next++
		c.ids = append(c.ids[:0], c.Next)
	}
	return reply
}

func (c *catalog) Query(query, reply []byte) []byte {
	c.hits++
	if query[0] == 'a' {
		return fmt.Append(reply, c.Next)
	}
	return append(reply, c.highest...)
}

func (c *catalog) Snapshot() io.WriterTo {
	text, _ := json.Marshal(c)
	return bytes.NewReader(text)
}

func (c *catalog) Restore(r io.Reader) error {
	*c = catalog{byName: map[string]*item{}, restores: c.restores + 1}
	err := json.NewDecoder(r).Decode(c)
	for _, name := range c.Log {
		c.add(name, true)
		c.ids = []int{c.Next}
		if !variant("highest") {
			c.highest = max(c.highest, name)
		}
	}
	c.rare = len(c.Log) > 9
	if variant("next") || (variant("late") && len(c.Log) > 4) {
		c.Next = 0
	}
	if variant("size") && c.root != nil {
		c.root.size = 0
	}
	return err
}

func TestCatalog(t *testing.T) {
	if mistake == "" {
		t.Skip("other tests run it")
	}
	name := func(r *rand.Rand) []byte { return []byte{byte('a' + r.IntN(12))} }
	spec := simtest.Spec[*catalog]{New: newCatalog, Command: name, Query: name, Operations: 40}
	_ = json.Unmarshal([]byte("["+os.Getenv("IGNORE")+"]"), &spec.Ignore)
	simtest.Machine(t, spec)
}

var ignoreLine = regexp.MustCompile(`Ignore: \[\]string\{(.*)\},`)

// advised returns the contents of the only Ignore line in a report.
func advised(t *testing.T, out string) string {
	t.Helper()
	lines := ignoreLine.FindAllStringSubmatch(out, -1)
	if len(lines) != 1 {
		t.Fatalf("want one Ignore line:\n%s", out)
	}
	return lines[0][1]
}

func TestOneIgnoreLineEndsHarmlessReports(t *testing.T) {
	t.Parallel()
	u := user{t, "TestCatalog", "harmless"}
	first := u.fails([]string{`IGNORE="hits"`}, "is it a bug?", `\n +rare: true instead of false, after Restore`)
	ignore := "IGNORE=" + advised(t, first)
	out, passed := u.run(ignore, "SEAWORTHY_SEEDS=3")
	if !passed {
		t.Fatalf("the test fails with %s:\n%s", ignore, out)
	}

	// The line must not hide another type's field of the same name.
	user{t, "TestCatalog", "size"}.fails([]string{ignore}, "incomplete snapshot: field root.size")
}

func TestReportListsVisibleFieldsFirst(t *testing.T) {
	t.Parallel()
	user{t, "TestCatalog", "next-highest"}.fails(nil,
		`Clients can see these:\n( +(Next|highest): .*; replicas answer .*\n){2} +No reply.*\n( +\S+: .*\n)* +ids: `)
}

// Whatever makes a reply wrong may also damage data that no reply shows, as a lost Next does with ids. A user who fixed the
// reply and ignored the rest could get a pass.
func TestNoIgnoreLineWhileAReplyIsWrong(t *testing.T) {
	t.Parallel()
	for _, mistake := range []string{"next", "highest"} {
		t.Run(mistake, func(t *testing.T) {
			t.Parallel()
			u := user{t, "TestCatalog", mistake}
			report := u.fails(nil, "No reply that the test has tried shows these", "Ignore nothing yet")
			for _, out := range []string{report, u.fails([]string{replay.FindString(report)}, "commands:")} {
				if ignoreLine.MatchString(out) {
					t.Errorf("the report has an Ignore line:\n%s", out)
				}
			}
		})
	}
}

// The script of a harmless difference may be replayed while the state machine also has a real bug.
func TestReplayOffersNoIgnoreLineWhileAReplyIsWrong(t *testing.T) {
	t.Parallel()
	harmless := user{t, "TestCatalog", "harmless"}
	script := []string{replay.FindString(harmless.fails(nil, "SEAWORTHY_REPLAY"))}
	advised(t, harmless.fails(script, "is it a bug?"))

	out := user{t, "TestCatalog", "late"}.fails(script, "Ignore nothing yet")
	if ignoreLine.MatchString(out) {
		t.Errorf("the report has an Ignore line:\n%s", out)
	}
}
