package dirimage

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func writeAt(t *testing.T, name, text string, offset int64) {
	t.Helper()
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600)
	check(t, err)
	_, err = f.WriteAt([]byte(text), offset)
	check(t, err)
	check(t, f.Close())
}

func (m Image) text(path string) string {
	i := slices.IndexFunc(m, func(e entry) bool { return e.path == path })
	if i < 0 {
		return ""
	}
	return m[i].blocks[0]
}

func TestReplaceUndoesLaterChanges(t *testing.T) {
	t.Chdir(t.TempDir())
	const hole = 10*blockBytes + 5000
	check(t, os.Mkdir("sub", 0o700))
	writeAt(t, "sub/sparse", "head", 0)
	writeAt(t, "sub/sparse", "tail", 4+hole)
	check(t, os.Truncate("sub/sparse", 8+2*hole))
	image, err := Take(".")
	check(t, err)

	writeAt(t, "sub/sparse", "later", blockBytes)
	writeAt(t, "new", "later", 0)
	check(t, image.Replace("."))

	zeros := strings.Repeat("\x00", hole)
	if got, err := os.ReadFile("sub/sparse"); string(got) != "head"+zeros+"tail"+zeros {
		t.Errorf("the file has %d other bytes: %v", len(got), err)
	}
	if _, err := os.Stat("new"); err == nil {
		t.Error("a later file remains")
	}
}

// At every moment, the file "current" names a table that exists.
func TestImagesAreConsistentDuringCompactions(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be replaced")
	}
	dir := t.TempDir()
	table := func(n int) string { return filepath.Join(dir, strconv.Itoa(n)) }
	compact := func(n int) {
		writeAt(t, table(n), "table", 0)
		writeAt(t, filepath.Join(dir, "next"), strconv.Itoa(n), 0)
		check(t, os.Rename(filepath.Join(dir, "next"), filepath.Join(dir, "current")))
		check(t, os.RemoveAll(table(n-1)))
	}
	compact(1)
	writeAt(t, filepath.Join(dir, "ballast"), strings.Repeat("x", 1<<20), 0) // is read between the two

	var done atomic.Bool
	go func() {
		defer done.Store(true)
		for n := 2; n < 100; n++ {
			compact(n)
			time.Sleep(time.Millisecond)
		}
	}()
	for !done.Load() {
		image, err := Take(dir)
		check(t, err)
		current := image.text("current")
		if text := image.text(current); text != "table" {
			t.Errorf("the current table %q has %q", current, text)
		}
	}
}

func TestOnlyPlainAppendsAreTorn(t *testing.T) {
	for name, c := range map[string]struct {
		also func(t *testing.T)
		want string
	}{
		"append":       {func(*testing.T) {}, "old12"},
		"overwrite":    {func(t *testing.T) { writeAt(t, "log", "O", 0) }, "Old1234"},
		"another file": {func(t *testing.T) { writeAt(t, "other", "same", 0) }, "old1234"},
		"rename": {func(t *testing.T) {
			writeAt(t, "next", "old1234", 0)
			check(t, os.Rename("next", "log"))
		}, "old1234"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			writeAt(t, "log", "old", 0)
			writeAt(t, "other", "same", 0)
			image, err := Torn(".", 50, func() {
				writeAt(t, "log", "1234", 3)
				c.also(t)
			})
			check(t, err)
			if got := image.text("log"); got != c.want {
				t.Errorf("the log has %q, want %q", got, c.want)
			}
		})
	}
}
