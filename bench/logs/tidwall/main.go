// Command tidwall tests github.com/tidwall/wal.
package main

import (
	"slices"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
	"github.com/tidwall/wal"
)

func main() {
	trial.Main(trial.Program{Modules: []string{"github.com/tidwall/wal"}, Create: create, Read: read})
}

type log struct{ *wal.Log }

func create(dir string, _ int) (trial.Log, error) {
	l, err := wal.Open(dir, nil)
	return log{l}, err
}

// Save implements trial.Log.
func (l log) Save(writes ...[]trial.Entry) error {
	var b wal.Batch
	for _, e := range slices.Concat(writes...) {
		b.Write(e.Index, e.Data)
	}
	return l.WriteBatch(&b)
}

func read(dir string) (found trial.Found, err error) {
	l, err := wal.Open(dir, nil)
	if err != nil {
		return found, err
	}
	defer l.Close()
	first, err := l.FirstIndex()
	if err != nil {
		return found, err
	}
	last, err := l.LastIndex()
	if err != nil {
		return found, err
	}
	for i := max(first, 1); i <= last; i++ {
		data, err := l.Read(i)
		if err != nil {
			return found, err
		}
		found.Entries = append(found.Entries, trial.Entry{Index: i, Term: trial.Term, Data: data})
	}
	return found, nil
}
