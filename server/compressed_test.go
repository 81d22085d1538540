package server

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/core/confchange"
	"github.com/seaworthy-raft/seaworthy/replica"
)

// documents is a state machine whose snapshots end with a fixed content, which it checks when it restores one.
type documents struct {
	*hooked
	content []byte
}

func holding(m *hooked, content []byte) func(*Config) {
	return func(c *Config) { c.Machine = documents{m, content} }
}

func (m documents) Snapshot() io.WriterTo {
	return bytes.NewReader(append(binary.BigEndian.AppendUint64(nil, uint64(m.count.Load())), m.content...))
}

func (m documents) Restore(r io.Reader) error {
	b, err := io.ReadAll(r)
	if err != nil || len(b) < 8 || !bytes.Equal(b[8:], m.content) {
		return errors.Join(err, errors.New("the snapshot has the wrong content"))
	}
	return m.hooked.Restore(bytes.NewReader(b))
}

func repetitiveJSON(n int) (b []byte) {
	for len(b) < n {
		b = fmt.Appendf(b, `{"id":%d,"state":"waiting","owner":"team-%d"}`, len(b), len(b)%97)
	}
	return b
}

func keepsNoLog(c *Config) {
	c.Limits = core.DefaultLimits()
	c.Limits.TrailingBytes = 0
}

// startJoin founds a cluster of one with that content, and adds replica 2, which needs a snapshot.
func (l *lab) startJoin(n wan, content []byte, atLeader, atJoiner func(*Config)) (leader *Server, joiner *hooked) {
	leader = l.start(1, foundedBy(1), keepsNoLog, atLeader, holding(&hooked{}, content), n.connect)
	l.compact(leader)
	joiner = &hooked{}
	l.start(2, joining, atJoiner, holding(joiner, content), n.connect)
	l.must(leader.Change(l.within(time.Minute), core.Change{Operations: []core.Operation{op(confchange.AddLearner, 2, "2")}}))
	return leader, joiner
}

// plainStorage fails the test if it gets a compressed chunk.
type plainStorage struct {
	elsewhere
	t *testing.T
}

func (s plainStorage) Append(w *replica.Write) error {
	if w.Chunk.Compressed != nil {
		s.t.Error("the application's storage gets a compressed chunk")
	}
	return s.elsewhere.Append(w)
}

func plainStorageIn(t *testing.T) func(*Config) {
	inDir := storageIn(t.TempDir())
	return func(c *Config) {
		inDir(c)
		open := c.Storage
		c.Storage = func(founding core.Configuration) (replica.Storage, error) {
			storage, err := open(founding)
			if err != nil {
				return nil, err
			}
			return plainStorage{storage.(elsewhere), t}, nil
		}
	}
}

func TestSnapshotTravelsCompressed(t *testing.T) {
	content, usual := repetitiveJSON(1<<20), func(*Config) {}
	smallChunks := func(c *Config) { c.Limits.ChunkBytes = 40_000 }
	for what, c := range map[string]struct {
		atLeader, atJoiner func(*Config)
		compressed         bool
	}{
		"defaults":             {usual, usual, true},
		"small chunks":         {smallChunks, usual, true},
		"to another storage":   {usual, plainStorageIn(t), true},
		"from another storage": {storageIn(t.TempDir()), usual, false},
	} {
		inLab(t, func(l *lab) {
			leader, joiner := l.startJoin(newWAN(10*time.Millisecond), content, c.atLeader, c.atJoiner)
			l.await(what, 5*time.Second, func() bool { return joiner.restores.Load() > 0 })
			if sent := l.sentTo(leader, 2); c.compressed != (sent < uint64(len(content))/4) {
				t.Errorf("%s: %d bytes are sent for %d of repetitive JSON", what, sent, len(content))
			}
		})
	}
}

// The window counts uncompressed bytes, so it is far too large for the link where the noise begins. Replica 2 is down, so
// each read needs the follower that is receiving the snapshot.
func TestSlowTransferSurvivesAnEndOfCompression(t *testing.T) {
	const roundTrip, rate, noiseBytes = 20 * time.Millisecond, 1 << 20, 8 << 20
	content := slices.Concat(make([]byte, 16<<20), noise(noiseBytes))
	inLab(t, func(l *lab) {
		n := newWAN(roundTrip)
		leader := l.startLedBy1(func(c *Config) { holding(&hooked{}, content)(c) }, keepsNoLog, n.connect)
		l.stop(3)
		time.Sleep(time.Second)
		l.compact(leader)
		n.Throttle(3, rate)

		late, before := &hooked{}, l.sentTo(leader, 3)
		l.start(3, holding(late, content), n.connect)
		l.await("the first chunks", 5*time.Second, func() bool { return l.sentTo(leader, 3) > before+1<<19 })
		l.stop(2)
		var slowest time.Duration
		l.await("the snapshot", time.Second*noiseBytes/rate*5/4, func() bool {
			start := time.Now()
			l.must(leader.Barrier(l.within(time.Minute)))
			slowest = max(slowest, time.Since(start))
			return late.restores.Load() > 0
		})
		if slowest > 3*roundTrip {
			t.Errorf("a read takes %v", slowest)
		}
	})
}
