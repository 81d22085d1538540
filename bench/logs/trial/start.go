package trial

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
)

// Saved is how many entries are acknowledged before the damage.
const Saved = 16

// FileBytes is the size of preallocated files in the damage tests. Recovery from larger files takes longer.
const FileBytes = 64 << 10

// entries are the acknowledged ones, and one more.
func entries() []Entry {
	random := rand.New(rand.NewPCG(1, 2))
	list := make([]Entry, Saved+1)
	for i := range list {
		n := 50 + 363*(i*7%Saved)/(Saved-1)
		if i == Saved {
			n = 2600
		}
		data := make([]byte, n)
		for k := range data {
			data[k] = byte(random.Uint32())
		}
		list[i] = Entry{Index: uint64(i) + 1, Term: Term, Data: data}
	}
	return list
}

var moments = [...]string{"earlier", "saved", "more"}

// write makes the three logs of type logs in dir, each as a crash would leave it.
func (p *Program) write(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	work := filepath.Join(dir, "work")
	l, err := p.Create(work, FileBytes)
	if err != nil {
		return err
	}
	for i, e := range entries() {
		if err := l.Save([]Entry{e}); err != nil {
			return err
		}
		if moment := i + 2 - Saved; moment >= 0 {
			all, err := readFiles(work)
			if err != nil {
				return err
			}
			if err := all.write(filepath.Join(dir, moments[moment])); err != nil {
				return err
			}
		}
	}
	return nil
}

// Outcome is the result of recovery from damaged files: a set of the following flags.
type Outcome byte

const (
	Refused   Outcome = 1 << iota // an error
	Panicked                      // refused in this way
	Altered                       // an entry was returned that was never written
	Lost                          // an acknowledged entry is missing
	LostMore                      // so is the one before the last
	Forgotten                     // term or vote are missing, or wrong
	Known                         // the log reports that entries are missing, and which ones may be
)

// In place of a Kind, Restart asks the driver to replace the process, and End reports that all cases are done.
const (
	Restart Kind = 0xfe
	End     Kind = 0xff
)

// start tries the cases from a given number on. It prints one byte for the kind before each case and one for the
// outcome after it, so that the driver knows where a process died.
func (p *Program) start(dir string, from, stride int) error {
	debug.SetGCPercent(400)
	l := logs{meta: p.MetaBytes}
	for i, to := range []*files{&l.earlier, &l.saved, &l.more} {
		all, err := readFiles(filepath.Join(dir, moments[i]))
		if err != nil {
			return err
		}
		*to = all
	}
	want, work := entries(), filepath.Join(dir, "work")
	if found, err := p.tryRead(l.saved, work); judge(found, err, want[:Saved], false) != 0 {
		return fmt.Errorf("without any damage: %d entries, %v", len(found.Entries), err)
	}
	say := func(b byte) error { _, err := os.Stdout.Write([]byte{b}); return err }
	n, panics := 0, 0
	for kind, damaged := range l.damages(stride) {
		n++
		if n <= from {
			continue
		}
		if panics == 4000 { // each may have left a file open
			return say(byte(Restart))
		}
		if err := say(byte(kind)); err != nil {
			return err
		}
		found, err := p.tryRead(damaged(), work)
		outcome := judge(found, err, want, kind.Torn())
		if outcome&Panicked != 0 {
			panics++
		}
		if err := say(byte(outcome)); err != nil {
			return err
		}
	}
	return say(byte(End))
}

type panicked struct{ value any }

func (p panicked) Error() string { return fmt.Sprint("panic: ", p.value) }

func (p *Program) tryRead(all files, work string) (found Found, err error) {
	if err := all.write(work); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if v := recover(); v != nil {
			err = panicked{v}
		}
	}()
	return p.Read(work)
}

// judge compares what was found with what was written. The last entry of want may be there if one
// more is allowed.
func judge(found Found, err error, want []Entry, more bool) (o Outcome) {
	if err != nil {
		if _, ok := err.(panicked); ok {
			return Refused | Panicked
		}
		return Refused
	}
	there := [Saved]bool{}
	for _, e := range found.Entries {
		i := int(e.Index) - 1
		limit := Saved
		if more {
			limit = len(want)
		}
		if i < 0 || i >= limit || e.Term != want[i].Term || e.Type != want[i].Type || !bytes.Equal(e.Data, want[i].Data) {
			o |= Altered
		}
		if i >= 0 && i < Saved {
			there[i] = true
		}
	}
	if found.Missing > 0 {
		o |= Known
	}
	for i, ok := range there {
		if !ok && uint64(i) >= found.Missing {
			o |= Lost
			if i < Saved-1 {
				o |= LostMore
			}
		}
	}
	if found.Forgotten {
		o |= Forgotten
	}
	return o
}
