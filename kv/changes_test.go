package kv

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// told returns a Changes that starts after entry 10, with a capacity of most bytes.
func told(most int) *Changes {
	c := NewChanges(most)
	c.Restored(10)
	return c
}

// apply adds an entry that has set these keys to its index.
func (c *Changes) apply(index uint64, keys ...string) {
	for _, k := range keys {
		c.Changed(Change{Key: Text(k), Value: fmt.Append(nil, index), Version: index - 10})
	}
	c.Applied(index)
}

// rest returns what a reader finds, as "INDEX KEY ...", followed by the index at which it would resume or by the error.
func rest(c *Changes, r *ChangeReader) string {
	var out strings.Builder
	for more := true; more; {
		var found EntryChange
		var err error
		found, more, err = c.Next(r, 2)
		if gone := (*CompactedError)(nil); errors.As(err, &gone) {
			return fmt.Sprint(out.String(), "oldest ", gone.Oldest)
		}
		if found.Index != 0 {
			fmt.Fprintf(&out, "%d %s ", found.Index, found.Key)
		}
	}
	return fmt.Sprint(out.String(), "then ", r.From)
}

func readFrom(c *Changes, prefix string, from uint64) string {
	return rest(c, &ChangeReader{Within: KeyRange{[]byte(prefix), PrefixEnd([]byte(prefix))}, From: from})
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestChanges(t *testing.T) {
	c := told(1 << 20)
	c.apply(11, "a", "b")
	c.apply(14, "b", "c")
	want(t, "all", readFrom(c, "", 11), "11 a 11 b 14 b 14 c then 15")
	want(t, "one key", readFrom(c, "b", 11), "11 b 14 b then 15")
	want(t, "from an entry without changes", readFrom(c, "", 12), "14 b 14 c then 15")
	want(t, "from before the start", readFrom(c, "", 10), "oldest 11")

	// A lagging replica reports nothing older than what was requested.
	ahead := &ChangeReader{From: 17}
	c.apply(16, "old")
	want(t, "before its time", rest(c, ahead), "then 17")
	c.Restored(16) // and the reader continues after a snapshot
	c.apply(17, "new")
	want(t, "after a snapshot that is old enough", rest(c, ahead), "17 new then 18")
	c.Restored(30)
	want(t, "after one that is not", rest(c, ahead), "oldest 31")
	want(t, "from there on", readFrom(c, "", 31), "then 31")
}

// The oldest entries are dropped whole when the capacity is exceeded, and their readers get an error.
func TestChangesAreBounded(t *testing.T) {
	const room = 10 * (changeOverheadBytes + 3)
	c := told(room)
	slow := &ChangeReader{From: 11}
	c.apply(11, "a", "b", "c")
	for i := uint64(12); i <= 18; i++ {
		c.apply(i, "k")
	}
	want(t, "up to the bound", readFrom(c, "a", 11), "11 a then 19")
	if first, _, err := c.Next(slow, 1); err != nil || string(first.Key) != "a" {
		t.Errorf("%s, %v", first.Key, err)
	}
	c.apply(19, "k")
	want(t, "beyond it", readFrom(c, "", 11), "oldest 12")
	want(t, "what is left", readFrom(c, "", 18), "18 k 19 k then 20")
	want(t, "a reader in the middle of what has gone", rest(c, slow), "oldest 12")

	// An entry whose changes exceed the capacity is dropped, along with all earlier ones.
	reader := &ChangeReader{From: 20}
	c.apply(20, strings.Split("abcdefghijk", "")...)
	want(t, "a reader across a large entry", rest(c, reader), "oldest 21")
	c.Changed(Change{Key: []byte("large"), Value: make([]byte, room)})
	c.Applied(21)
	c.apply(22, "k")
	want(t, "after a large value", readFrom(c, "", 22), "22 k then 23")
	for i := uint64(23); i < 100_000; i++ {
		c.apply(i, "k")
		if n := c.list.end - c.list.begin; n > 10 || c.bytes > room || len(c.list.pages) > 2 {
			t.Fatalf("%d changes of %d bytes, on %d pages", n, c.bytes, len(c.list.pages))
		}
	}
}
