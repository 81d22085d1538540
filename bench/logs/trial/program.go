// Package trial is the code that the programs in bench/logs share. Each program wraps one log and does what the driver
// in bench/logs requests: write the log, recover it from damaged files, or write and sync for a timing measurement.
package trial

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
)

// Program is a log, used as its documentation says.
type Program struct {
	// Modules are the paths of the Go modules that the log is made of; they are shown with
	// their versions.
	Modules []string
	// Create creates a log in a directory that does not exist yet. If the log preallocates its files, it uses about the
	// given size; 0 means its default. If it stores a term and vote, it stores Term and Vote.
	Create func(dir string, bytes int) (Log, error)
	// Read recovers the log as at startup, returns its contents, and closes it.
	Read func(dir string) (Found, error)
	// MetaBytes is how much of the beginning of a file is written only after a sync of the
	// rest.
	MetaBytes int
}

// Log is a log that is being written.
type Log interface {
	// Save appends some writes, each of some entries, and returns when all are durable: with one
	// sync, if the log has one of its own.
	Save(writes ...[]Entry) error
}

// Term and Vote are the hard state that each log stores.
const (
	Term = 7
	Vote = 2
)

// Entry is an entry of the log, at any index from 1 on.
type Entry struct {
	Index, Term uint64
	// Type is zero for a command, and only commands are written.
	Type uint64
	Data []byte
}

// Found is what recovery returns.
type Found struct {
	Entries []Entry
	// Missing is the index of the last entry that the log itself reports as missing.
	Missing uint64
	// Forgotten reports that the log stores a term and vote, and that they differ from those written.
	Forgotten bool
}

// memoryLimit keeps a log that trusts a corrupt length from exhausting memory.
const memoryLimit = 16 << 30

// Main does what the arguments ask for:
//
//	make DIR                write the logs that are to be damaged
//	start DIR FROM STRIDE   damage them, one damage after another
//	sync DIR                write and sync, as the lines of standard input say
func Main(p Program) {
	if err := p.main(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func (p *Program) main(args []string) error {
	if err := syscall.Setrlimit(syscall.RLIMIT_AS, &syscall.Rlimit{Cur: memoryLimit, Max: memoryLimit}); err != nil {
		return err
	}
	switch {
	case len(args) == 2 && args[0] == "make":
		if err := p.write(args[1]); err != nil {
			return err
		}
		return json.NewEncoder(os.Stdout).Encode(p.versions())
	case len(args) == 4 && args[0] == "start":
		from, err := strconv.Atoi(args[2])
		stride, err2 := strconv.Atoi(args[3])
		if err := errors.Join(err, err2); err != nil {
			return err
		}
		return p.start(args[1], from, stride)
	case len(args) == 2 && args[0] == "sync":
		return p.sync(args[1])
	}
	return fmt.Errorf("%q: see package trial", args)
}

// versions returns what was built into this program.
func (p *Program) versions() []string {
	list := []string{}
	info, _ := debug.ReadBuildInfo()
	for _, m := range p.Modules {
		for _, d := range info.Deps {
			if d.Path == m && d.Replace == nil {
				list = append(list, m+" "+d.Version)
			}
		}
	}
	return list
}
