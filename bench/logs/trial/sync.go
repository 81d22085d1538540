package trial

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"time"
)

// Synced is the response to one request for a timed write.
type Synced struct {
	Nanos int64 `json:"nanos"`
	// Syncs and Bytes count operations on the log's files, if the log is a Counter.
	Syncs int `json:"syncs"`
	Bytes int `json:"bytes"`
}

// Counter is a Log that counts its file operations since it was created.
type Counter interface {
	Count() (syncs, bytes int)
}

// EntryBytes is the size of the entries that are written for a measurement.
const EntryBytes = 100

// sync reads lines with two numbers, of writes and of entries in each. It saves them, and prints
// what that cost.
func (p *Program) sync(dir string) error {
	l, err := p.Create(dir, 0)
	if err != nil {
		return err
	}
	counter, _ := l.(Counter)
	next := uint64(0)
	in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for in.Scan() {
		var writes, entries int
		if _, err := fmt.Sscan(in.Text(), &writes, &entries); err != nil {
			return err
		}
		list := make([][]Entry, writes)
		for i := range list {
			for range entries {
				next++
				list[i] = append(list[i], Entry{Index: next, Term: Term, Data: make([]byte, EntryBytes)})
			}
		}
		var s Synced
		if counter != nil {
			s.Syncs, s.Bytes = counter.Count()
		}
		begin := time.Now()
		if err := l.Save(list...); err != nil {
			return err
		}
		s.Nanos = time.Since(begin).Nanoseconds()
		if counter != nil {
			syncs, bytes := counter.Count()
			s.Syncs, s.Bytes = syncs-s.Syncs, bytes-s.Bytes
		}
		if err := out.Encode(s); err != nil {
			return err
		}
	}
	return in.Err()
}
