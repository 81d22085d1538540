package kvtest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/seaworthy-raft/seaworthy/kv"
)

// TestEngine runs the test suite. open must return a new engine and arrange to close it with t.Cleanup. If the
// engine is a kv.RangeDeleter, that is tested too.
func TestEngine(t *testing.T, open func(t *testing.T) kv.Engine) {
	for _, one := range []struct {
		name string
		test func(*testing.T, kv.Engine)
	}{
		{"keys are in order", testOrder},
		{"nothing is missed where much was deleted", testGaps},
		{"it is a map", testHistory},
		{"nothing lent is kept", testLent},
		{"views are read while it changes", testViews},
	} {
		t.Run(one.name, func(t *testing.T) { one.test(t, open(t)) })
	}
	t.Run("the store on it is the same", func(t *testing.T) { testStore(t, open(t)) })
	t.Run("the store on it deletes large ranges", func(t *testing.T) { testLargeRanges(t, open(t)) })
}

// fataler is implemented by testing.T and rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

func must(t fataler, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("the engine has failed: %v", err)
	}
}

// A key and a value of the maximum length.
var (
	longestKey   = bytes.Repeat([]byte{0xff}, kv.EngineKeyBytesMax)
	longestValue = bytes.Repeat([]byte("value"), kv.EngineValueBytesMax/5+1)[:kv.EngineValueBytesMax]
)

// oddKeys is a sorted list of the edge cases of key ordering.
var oddKeys = [][]byte{
	{0}, {0, 0}, {0, 0, 1}, {0, 1}, {0, 0xff}, {1}, []byte("a"), []byte("a\x00"), []byte("a\x00b"), []byte("aa"), []byte("ab"), []byte("b"),
	{0x7f}, {0x80}, {0x80, 0}, {0xff}, {0xff, 0}, {0xff, 0xff}, longestKey[:len(longestKey)-1], longestKey,
}

// content is the reference model of an engine.
type content map[string]string

// between returns the keys of a range, each with its value.
func (c content) between(from, end []byte) (all []string) {
	for _, key := range slices.Sorted(maps.Keys(c)) {
		if key >= string(from) && key < string(end) {
			all = append(all, show([]byte(key), []byte(c[key])))
		}
	}
	return all
}

func show(key, value []byte) string {
	if len(value) > 40 {
		return fmt.Sprintf("%.20q(%d)=%.20q(%d)", key, len(key), value, len(value))
	}
	return fmt.Sprintf("%.20q(%d)=%q", key, len(key), value)
}

// visited returns up to most of the items that a range visits.
func visited(t fataler, visit func(from, end []byte, visit func(key, value []byte) bool) error, from, end []byte, most int) (all []string) {
	t.Helper()
	must(t, visit(from, end, func(key, value []byte) bool {
		all = append(all, show(key, value))
		return len(all) != most
	}))
	return all
}

// check compares a range with the model, in both directions and with early termination.
func (c content) check(t fataler, e kv.Engine, from, end []byte) {
	t.Helper()
	want := c.between(from, end)
	back := slices.Clone(want)
	slices.Reverse(back)
	for _, most := range []int{-1, 1, 3} {
		n := len(want)
		if most > 0 {
			n = min(n, most)
		}
		if got := visited(t, e.Ascend, from, end, most); !slices.Equal(got, want[:n]) {
			t.Fatalf("up from %.20q to %.20q, at most %d: %v, want %v", from, end, most, got, want[:n])
		}
		if got := visited(t, e.Descend, from, end, most); !slices.Equal(got, back[:n]) {
			t.Fatalf("down from %.20q to %.20q, at most %d: %v, want %v", from, end, most, got, back[:n])
		}
	}
}

// after is greater than every valid key.
var after = append(bytes.Clone(longestKey), 0xff)

func testOrder(t *testing.T, e kv.Engine) {
	c := content{}
	c.check(t, e, []byte{0}, after)
	for i := range oddKeys {
		key := oddKeys[i*7%len(oddKeys)] // 7 and their number have no common divisor
		c[string(key)] = fmt.Sprint(i)
		must(t, e.Put(key, []byte(c[string(key)])))
	}
	if len(c) != len(oddKeys) {
		t.Fatal("kvtest has forgotten a key")
	}
	bounds := append(slices.Clone(oddKeys), []byte("a\x00a"), after)
	for _, from := range bounds {
		for _, end := range bounds {
			if bytes.Compare(from, end) < 0 {
				c.check(t, e, from, end)
			}
		}
	}
}

// settle opens and closes a view, which makes an engine that buffers changes apply them.
func settle(t fataler, e kv.Engine) {
	t.Helper()
	v, err := e.View()
	must(t, err)
	must(t, v.Close())
}

// testGaps deletes long runs of keys, which may temporarily leave empty branches in a tree.
func testGaps(t *testing.T, e kv.Engine) {
	for _, gaps := range [][2]int{{1, 999}, {200, 800}, {0, 999}, {1, 1000}, {0, 500}, {500, 1000}, {0, 1000}} {
		must(t, e.Clear())
		c := content{}
		for i := range 1000 {
			key := fmt.Appendf(nil, "%03d", i)
			c[string(key)] = fmt.Sprintf("%0100d", i)
			must(t, e.Put(key, []byte(c[string(key)])))
		}
		settle(t, e)
		for i := gaps[0]; i < gaps[1]; i++ {
			key := fmt.Appendf(nil, "%03d", i)
			delete(c, string(key))
			must(t, e.Delete(key))
		}
		c.check(t, e, []byte{0}, after)
		c.check(t, e, []byte("300"), []byte("700"))
		c.check(t, e, []byte("000"), []byte("700"))
		c.check(t, e, []byte("300"), after)
	}
}

// heldView is an open view and its expected contents.
type heldView struct {
	kv.View
	want []string
}

func (v heldView) check(t fataler) {
	t.Helper()
	if got := visited(t, v.Ascend, []byte{0}, after, -1); !slices.Equal(got, v.want) {
		t.Fatalf("a view holds %v, want %v", got, v.want)
	}
}

// testHistory runs random operations and compares the results with a map. It includes bulk puts and deletes, so that
// trees grow and shrink.
func testHistory(t *testing.T, e kv.Engine) {
	rapid.Check(t, func(t *rapid.T) {
		must(t, e.Clear())
		c, views := content{}, []heldView(nil)
		defer func() {
			for _, v := range views {
				must(t, v.Close())
			}
		}()
		key := rapid.OneOf(rapid.SampledFrom(oddKeys), rapid.Map(rapid.IntRange(0, 999), func(n int) []byte { return fmt.Appendf(nil, "%03d", n) }))
		put := func(key []byte, value string) {
			c[string(key)] = value
			must(t, e.Put(key, []byte(value)))
		}
		remove := func(key []byte) {
			delete(c, string(key))
			must(t, e.Delete(key))
		}
		bounds := func() (from, end []byte) {
			from, end = key.Draw(t, "from"), key.Draw(t, "end")
			switch bytes.Compare(from, end) {
			case 1:
				return end, from
			case 0:
				return []byte{0}, after
			}
			return from, end
		}
		some := func(do func(key []byte)) {
			from := rapid.IntRange(0, 999).Draw(t, "the first of many")
			for i := range rapid.IntRange(1, 1000-from).Draw(t, "how many") {
				do(fmt.Appendf(nil, "%03d", from+i))
			}
		}
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			switch rapid.SampledFrom([]string{"put", "put", "delete", "get", "range", "range", "view", "close", "clear", "put many", "delete many", "delete range"}).Draw(t, "step") {
			case "put":
				value := rapid.StringMatching("[a-z]{1,30}").Draw(t, "value")
				if rapid.IntRange(0, 9).Draw(t, "long") == 9 {
					value = string(longestValue)
				}
				put(key.Draw(t, "key"), value)
			case "delete":
				remove(key.Draw(t, "key"))
			case "get":
				k := key.Draw(t, "key")
				got, err := e.Get(k)
				must(t, err)
				if want, there := c[string(k)]; there != (got != nil) || want != string(got) {
					t.Fatalf("Get: %s, want %s, there: %t", show(k, got), show(k, []byte(want)), there)
				}
			case "range":
				from, end := bounds()
				c.check(t, e, from, end)
			case "delete range":
				if e, ok := e.(kv.RangeDeleter); ok {
					from, end := bounds()
					maps.DeleteFunc(c, func(key, _ string) bool { return key >= string(from) && key < string(end) })
					must(t, e.DeleteRange(from, end))
				}
			case "view":
				v, err := e.View()
				must(t, err)
				views = append(views, heldView{v, c.between([]byte{0}, after)})
			case "close":
				if len(views) > 0 {
					if rapid.Bool().Draw(t, "read") {
						views[0].check(t)
					}
					v := views[0]
					views = views[1:]
					must(t, v.Close())
				}
			case "clear":
				clear(c)
				must(t, e.Clear())
			case "put many":
				some(func(key []byte) { put(key, fmt.Sprintf("%0100d", len(c))) })
			case "delete many":
				some(remove)
			}
		}
		c.check(t, e, []byte{0}, after)
		for _, v := range views {
			v.check(t)
		}
	})
}

func testLent(t *testing.T, e kv.Engine) {
	fill := func(with string) {
		for i := range 1000 {
			must(t, e.Put(fmt.Appendf(nil, "%d", i%100), bytes.Repeat([]byte(with), 1000)))
			if i%10 == 0 {
				settle(t, e)
			}
		}
	}
	fill("-")
	key, value := []byte("50key"), []byte("value")
	must(t, e.Put(key, value))
	settle(t, e)
	got, err := e.Get(key)
	must(t, err)
	copy(value, "VALUE")
	must(t, e.Put([]byte("other"), value))
	must(t, e.Put(key, value))
	copy(value, "-----")
	copy(key, "-----")
	must(t, e.Delete([]byte("other")))
	if string(got) != "value" {
		t.Errorf("what Get has returned is now %q", got)
	}
	content{"50key": "VALUE"}.check(t, e, []byte("50k"), []byte("51"))
	must(t, e.Clear())
	fill("#")
	if string(got) != "value" {
		t.Errorf("after Clear, what Get has returned is %q", got)
	}
}

// testViews reads views from several goroutines while the engine changes, and closes some views unread.
func testViews(t *testing.T, e kv.Engine) {
	c := content{}
	var readers sync.WaitGroup
	defer readers.Wait()
	for round := range 20 {
		for i := range 500 {
			key := fmt.Appendf(nil, "%03d", i*(round+1)%1000)
			if (i+round)%5 == 0 {
				delete(c, string(key))
				must(t, e.Delete(key))
				continue
			}
			c[string(key)] = fmt.Sprint(round, string(longestValue[:i]))
			must(t, e.Put(key, []byte(c[string(key)])))
		}
		v, err := e.View()
		must(t, err)
		held := heldView{v, c.between([]byte{0}, after)}
		readers.Go(func() {
			if round%4 != 0 {
				for range 2 {
					if got := visited(failing{t}, held.Ascend, []byte{0}, after, -1); !slices.Equal(got, held.want) {
						t.Errorf("the view of round %d has changed", round)
					}
				}
			}
			if err := held.Close(); err != nil {
				t.Errorf("Close: %v", err)
			}
		})
	}
}

// failing adapts a testing.T for use outside the test's goroutine.
type failing struct{ *testing.T }

func (f failing) Fatalf(format string, args ...any) { f.Errorf(format, args...) }
