package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"testing"
)

func create(t *testing.T, d Dir, name string) File {
	t.Helper()
	f, err := d.Create(name)
	must(t, err)
	return f
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(t *testing.T, f File, off int64, data string) {
	t.Helper()
	_, err := f.WriteAt([]byte(data), off)
	must(t, err)
}

// states returns everything that a power loss may leave, each state once, as text.
func states(t *testing.T, m *Mem) []string {
	t.Helper()
	found := map[string]bool{}
	calls, all := Enumerate(100_000, func(choose func(int) int) {
		c := m.Crash(choose)
		names, _ := c.Names()
		text := ""
		for _, name := range names {
			data, _ := c.Read(name)
			text += name + "=" + describe(data) + " "
		}
		found[text] = true
	})
	if !all {
		t.Fatalf("more than %d states", calls)
	}
	var texts []string
	for text := range found {
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return texts
}

// describe shows a letter for each sector: the one it is filled with, 0 for zeros, ? for garbage.
func describe(data []byte) string {
	text := ""
	for i := 0; i*SectorBytes < len(data); i++ {
		switch s := contentOf(data, i); {
		case bytes.Count(s, s[:1]) != len(s):
			text += "?"
		case s[0] == 0:
			text += "0"
		default:
			text += string(s[:1])
		}
	}
	return text
}

func sectors(letters string) string {
	var b []byte
	for _, c := range letters {
		b = append(b, bytes.Repeat([]byte{byte(c)}, SectorBytes)...)
	}
	return string(b)
}

// Each state that the fault model allows is there, and no other.
func TestCrashStates(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(t *testing.T, m *Mem, f File) // f is "a", with the sectors AB, all durable
		want []string
	}{
		{"nothing since the sync", func(*testing.T, *Mem, File) {}, []string{"a=AB "}},
		{"one sector overwritten", func(t *testing.T, _ *Mem, f File) { write(t, f, SectorBytes, sectors("x")) },
			[]string{"a=A0 ", "a=A? ", "a=AB ", "a=Ax "}},
		{"and again", func(t *testing.T, _ *Mem, f File) {
			write(t, f, SectorBytes, sectors("x"))
			write(t, f, SectorBytes, sectors("y"))
		}, []string{"a=A0 ", "a=A? ", "a=AB ", "a=Ax ", "a=Ay "}},
		{"synced since", func(t *testing.T, _ *Mem, f File) {
			write(t, f, SectorBytes, sectors("x"))
			must(t, f.Sync())
		}, []string{"a=Ax "}},
		{"one sector appended", func(t *testing.T, _ *Mem, f File) { write(t, f, 2*SectorBytes, sectors("x")) },
			[]string{"a=AB ", "a=AB0 ", "a=AB? ", "a=ABx "}},
		{"shortened", func(t *testing.T, _ *Mem, f File) { must(t, f.Truncate(SectorBytes)) }, []string{"a=A ", "a=A0 ", "a=A? ", "a=AB "}},
		{"a file made", func(t *testing.T, m *Mem, _ File) { create(t, m, "b") }, []string{"a=AB ", "a=AB b= "}},
		{"a file made, written and synced", func(t *testing.T, m *Mem, _ File) {
			b := create(t, m, "b")
			write(t, b, 0, sectors("x"))
			must(t, b.Sync())
		}, []string{"a=AB ", "a=AB b=x "}},
		{"replaced by a new file", func(t *testing.T, m *Mem, _ File) {
			b := create(t, m, "b")
			write(t, b, 0, sectors("x"))
			must(t, b.Sync())
			must(t, m.Rename("b", "a"))
		}, []string{"a=AB ", "a=AB b=x ", "a=x "}},
		{"replaced, and the directory synced", func(t *testing.T, m *Mem, _ File) {
			b := create(t, m, "b")
			must(t, m.Rename("b", "a"))
			must(t, m.Sync())
			write(t, b, 0, sectors("x"))
		}, []string{"a= ", "a=0 ", "a=? ", "a=x "}},
		{"two files have nothing to do with each other", func(t *testing.T, m *Mem, _ File) {
			create(t, m, "b")
			must(t, m.Remove("a"))
		}, []string{"", "a=AB ", "a=AB b= ", "b= "}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m := NewMem()
			f := create(t, m, "a")
			write(t, f, 0, sectors("AB"))
			must(t, f.Sync())
			must(t, m.Sync())
			tt.do(t, m, f)
			if got := states(t, m); !slices.Equal(got, tt.want) {
				t.Errorf("%q, want %q", got, tt.want)
			}
			if got := states(t, m.Clone()); !slices.Equal(got, tt.want) {
				t.Errorf("a clone: %q, want %q", got, tt.want)
			}
			data, names := m.Crash(func(int) int { return 0 }), m.Clone()
			a, _ := data.Names()
			if b, _ := names.Names(); !slices.Equal(a, b) {
				t.Errorf("with nothing lost there are %q, want %q", a, b)
			}
		})
	}
}

// After a sync that failed, the file takes no more writes. A later process reads the new contents,
// and its sync succeeds, but they are not on the disk.
func TestFailedSync(t *testing.T) {
	m := NewMem()
	f := create(t, m, "a")
	write(t, f, 0, sectors("A"))
	must(t, f.Sync())
	must(t, m.Sync())
	write(t, f, 0, sectors("x"))
	m.Fault = func(o Op) Fault {
		if o.Kind == OpSync {
			return FaultError
		}
		return FaultNone
	}
	if f.Sync() == nil {
		t.Fatal("the sync succeeds")
	}
	m.Fault = nil
	if _, err := f.WriteAt([]byte("y"), 0); err == nil || f.Sync() == nil {
		t.Error("it goes on")
	}
	m.Restart()
	f.Close()
	if f.Sync() == nil {
		t.Error("the file of the process that ended is open")
	}
	f, err := m.Open("a")
	must(t, err)
	b := make([]byte, 1)
	if _, err := f.ReadAt(b, 0); err != nil || b[0] != 'x' {
		t.Errorf("it reads %q: %v", b, err)
	}
	must(t, f.Sync())
	if got, want := states(t, m), []string{"a=0 ", "a=? ", "a=A ", "a=x "}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	write(t, f, 0, sectors("z"))
	must(t, f.Sync())
	if got := states(t, m); !slices.Equal(got, []string{"a=z "}) {
		t.Errorf("written again: %q", got)
	}
}

// A full disk stores what fits and returns an error. Freed space can be reused.
func TestFullDisk(t *testing.T) {
	m := NewMem()
	m.Room = 1000
	a, b := create(t, m, "a"), create(t, m, "b")
	write(t, a, 0, string(make([]byte, 700)))
	if n, err := b.WriteAt(make([]byte, 400), 0); n != 300 || !errors.Is(err, ErrFull) {
		t.Errorf("%d bytes written: %v", n, err)
	}
	write(t, a, 0, "what is there can be written")
	if err := b.Truncate(301); !errors.Is(err, ErrFull) {
		t.Errorf("made longer: %v", err)
	}
	must(t, a.Close())
	must(t, m.Remove("a"))
	write(t, b, 0, string(make([]byte, 1000)))
}

// The faults of a write do what they are called.
func TestFaultsOfWrites(t *testing.T) {
	for _, tt := range []struct {
		fault Fault
		n     int
		fails bool
		want  string
	}{{FaultNone, 1024, false, "xxC"}, {FaultError, 0, true, "ABC"}, {FaultFull, 0, true, "ABC"},
		{FaultShort, 512, true, "xBC"}, {FaultLost, 1024, false, "ABC"}, {FaultMisplaced, 1024, false, "Axx"}} {
		m := NewMem()
		f := create(t, m, "a")
		write(t, f, 0, sectors("ABC"))
		m.Fault = func(Op) Fault { return tt.fault }
		n, err := f.WriteAt([]byte(sectors("xx")), 0)
		data, _ := m.Read("a")
		if got := describe(data); n != tt.n || (err != nil) != tt.fails || got != tt.want {
			t.Errorf("fault %d: %d, %v, %q; want %d, an error %t, %q", tt.fault, n, err, got, tt.n, tt.fails, tt.want)
		}
	}
}

func TestErrorsOfNames(t *testing.T) {
	m := NewMem()
	create(t, m, "a")
	for name, tt := range map[string]struct{ err, want error }{
		"created twice":   {second(m.Create("a")), fs.ErrExist},
		"opened":          {second(m.Open("b")), fs.ErrNotExist},
		"renamed":         {m.Rename("b", "c"), fs.ErrNotExist},
		"removed":         {m.Remove("b"), fs.ErrNotExist},
		"renamed to self": {m.Rename("a", "a"), nil},
	} {
		if !errors.Is(tt.err, tt.want) {
			t.Errorf("%s: %v, want %v", name, tt.err, tt.want)
		}
	}
}

func second(_ File, err error) error { return err }

// Every answer to every question is tried once, however many questions an answer leads to.
func TestEnumerate(t *testing.T) {
	var tried []string
	calls, all := Enumerate(100, func(choose func(int) int) {
		text := ""
		for len(text) < 3 {
			k := choose(3 - len(text))
			text += string(rune('0' + k))
			if k == 1 {
				break
			}
		}
		tried = append(tried, text)
	})
	if want := []string{"000", "01", "1", "200", "21"}; !slices.Equal(tried, want) || calls != len(want) || !all {
		t.Errorf("%q in %d calls, all %t; want %q", tried, calls, all, want)
	}
	if calls, all := Enumerate(3, func(choose func(int) int) { choose(4) }); calls != 3 || all {
		t.Errorf("cut short: %d calls, all %t", calls, all)
	}
}
