package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"
)

// plainMap replies with its stored values, which it later changes in place. A command is KEY=VALUE, or else refused.
type plainMap map[string][]byte

func (m plainMap) Apply(_, _ uint64, command, reply []byte) []byte {
	key, value, ok := bytes.Cut(command, []byte("="))
	if !ok {
		return append(reply, "no"...)
	}
	m[string(key)] = append(m[string(key)][:0], value...)
	return m[string(key)]
}

func (m plainMap) Query(key, _ []byte) []byte { return m[string(key)] }
func (m plainMap) Digest() uint64             { return 0 }

func (m plainMap) Snapshot() io.WriterTo {
	text, _ := json.Marshal(m)
	return bytes.NewReader(text)
}

func (m plainMap) Restore(r io.Reader) error {
	clear(m)
	return json.NewDecoder(r).Decode(&m)
}

func withPlainMap(c *Config) { c.Machine = plainMap{} }

func TestRepliesMayBePartOfTheState(t *testing.T) {
	inLab(t, func(l *lab) {
		l.startLedBy1(withPlainMap)
		ctx := l.within(time.Minute)
		var clients sync.WaitGroup
		for id, s := range l.servers {
			for _, level := range []Level{Linearizable, Stale} {
				key := fmt.Append(nil, id, level)
				clients.Go(func() {
					var replies [][]byte
					for _, value := range []string{"old", "new"} {
						written, _ := s.Submit(ctx, fmt.Appendf(nil, "%s=%s", key, value))
						refused, _ := s.Submit(ctx, key)
						_ = s.Barrier(ctx)
						read, _ := s.SubmitRead(ctx, key, level)
						replies = append(replies, written.Reply, refused.Reply, read.Reply)
					}
					if got := fmt.Sprintf("%s", replies); got != "[old no old new no new]" {
						l.t.Errorf("the client of %s has the replies %s", key, got)
					}
				})
			}
		}
		clients.Wait()
	})
}

// forkingMap makes a recovery replay the log outside a replica.
type forkingMap struct{ plainMap }

func (forkingMap) Fork(_, _ uint64) {}

func TestRecoveryLeavesRepliesAlone(t *testing.T) {
	inLabToday(t, func(l *lab) {
		forking := func(c *Config) { c.Machine = forkingMap{plainMap{}} }
		leader := l.startLedBy1(forking)
		for _, command := range []string{"key=value", "refused"} {
			_, err := leader.Submit(l.within(time.Minute), []byte(command))
			l.must(err)
		}
		l.stop(1, 2, 3)
		_, err := Rescue(l.dirOf(1), nil)
		l.must(err)

		r, err := l.start(1, forking).SubmitRead(l.within(time.Minute), []byte("key"), Linearizable)
		if err != nil || string(r.Reply) != "value" {
			l.t.Errorf("the value is %q: %v", r.Reply, err)
		}
	})
}
