package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/seaworthy-raft/seaworthy/bench/logs/trial"
)

// patience is how long one recovery may take. It usually takes less than a millisecond.
const patience = time.Second / 2

// result holds the outcomes for one log.
type result struct {
	Log      string   `json:"log"`
	Versions []string `json:"versions"`
	Kinds    []count  `json:"kinds"`
}

// count holds the outcomes for one kind of damage. Tried is the sum of Fine, Refused, Known, LostLast, LostMore,
// Altered and OnlyVote.
type count struct {
	Kind     string `json:"kind"`
	Tried    int    `json:"tried"`
	Fine     int    `json:"fine"`      // everything is there
	Refused  int    `json:"refused"`   // by an error, a panic, a process exit, or a timeout
	Known    int    `json:"known"`     // the log opens, and reports that entries are missing
	LostLast int    `json:"lost_last"` // the last acknowledged entry is missing, without an error
	LostMore int    `json:"lost_more"` // others too
	Altered  int    `json:"altered"`   // an entry was returned that was never written, without an error
	OnlyVote int    `json:"only_vote"` // all entries are there, but term and vote are not
	Crashed  int    `json:"crashed"`   // of Refused, those without an error
	Vote     int    `json:"vote"`      // all recoveries that lost the term or vote
}

func (c *count) add(o trial.Outcome) {
	c.Tried++
	switch {
	case o&trial.Refused != 0:
		c.Refused++
		if o&trial.Panicked != 0 {
			c.Crashed++
		}
	case o&trial.Altered != 0:
		c.Altered++
	case o&trial.LostMore != 0:
		c.LostMore++
	case o&trial.Lost != 0:
		c.LostLast++
	case o&trial.Forgotten != 0:
		c.OnlyVote++
	case o&trial.Known != 0:
		c.Known++
	default:
		c.Fine++
	}
	if o&trial.Forgotten != 0 {
		c.Vote++
	}
}

// harm is the number of silent failures: data was wrong and no error was reported.
func (c *count) harm() int { return c.Tried - c.Fine - c.Refused - c.Known }

var kindNames = [trial.Kinds]string{
	"one bit changed", "a sector zeroed", "a sector of 0xa5", "a sector replaced by its neighbour", "4 KiB zeroed", "4 KiB of 0xa5", "the file cut short",
	"one bit changed in another file",
	"first bytes, then zeros", "first bytes, then the end of the file", "sectors missing", "sectors of 0xa5",
}

func (o *options) damage(name string) (r result, err error) {
	base := ""
	if s, err := os.Stat("/dev/shm"); err == nil && s.IsDir() {
		base = "/dev/shm"
	}
	dir, err := os.MkdirTemp(base, "logs")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(o.bin, name)
	made, err := exec.Command(program, "make", dir).Output()
	if err != nil {
		return r, err
	}
	r.Log = name
	if err := json.Unmarshal(made, &r.Versions); err != nil {
		return r, err
	}
	for _, k := range kindNames {
		r.Kinds = append(r.Kinds, count{Kind: k})
	}
	for done, ended := 0, false; !ended; {
		n, end, err := starts(r.Kinds, program, "start", dir, strconv.Itoa(done), strconv.Itoa(o.stride))
		if err != nil {
			return r, err
		}
		done, ended = done+n, end
	}
	return r, nil
}

// starts counts the outcomes from one process. If the process exits or hangs during its first recovery, that one counts
// as refused. If it does so during a later one, a new process retries that recovery.
func starts(counts []count, program string, args ...string) (n int, ended bool, err error) {
	out, in, err := os.Pipe()
	if err != nil {
		return 0, false, err
	}
	defer out.Close()
	c := exec.Command(program, args...)
	c.Stdout = in
	if err := errors.Join(c.Start(), in.Close()); err != nil {
		return 0, false, err
	}
	defer func() {
		_ = c.Process.Kill()
		_ = c.Wait()
	}()
	for read := bufio.NewReader(out); ; n++ {
		b, err := read.ReadByte()
		switch kind := trial.Kind(b); {
		case err != nil && n == 0:
			return 0, false, fmt.Errorf("it does not begin: %w", err)
		case err != nil || kind == trial.Restart:
			return n, false, nil
		case kind == trial.End:
			return n, true, nil
		default:
			if err := out.SetReadDeadline(time.Now().Add(patience)); err != nil {
				return n, false, err
			}
			outcome, err := read.ReadByte()
			if err != nil && n > 0 {
				return n, false, nil
			}
			if err != nil {
				counts[kind].add(trial.Refused | trial.Panicked)
				return 1, false, nil
			}
			counts[kind].add(trial.Outcome(outcome))
		}
	}
}
