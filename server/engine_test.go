package server

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kv/bolt"
	"github.com/seaworthy-raft/seaworthy/replica"
)

var errFull = errors.New("no space left on device")

// failing is an engine that fails after a given number of reads and writes.
type failing struct {
	kv.Engine
	left int
}

func (f *failing) Get(key []byte) ([]byte, error) {
	f.left--
	if f.left < 0 {
		return nil, errFull
	}
	return f.Engine.Get(key)
}

func (f *failing) Put(key, value []byte) error {
	f.left--
	if f.left < 0 {
		return errFull
	}
	return f.Engine.Put(key, value)
}

// The engine fails during a write or a read. No client gets a wrong answer, the replica stops and reports why, and
// every acknowledged write is there after a restart.
func TestEngineFails(t *testing.T) {
	t.Parallel()
	for _, calls := range []int{0, 20, 21, 22, 23} {
		for _, level := range []Level{Linearizable, Stale} {
			t.Run(fmt.Sprint(calls, level), func(t *testing.T) {
				dir := t.TempDir()
				start := func(calls int) *Server {
					file, err := bolt.Open(filepath.Join(t.TempDir(), "engine"))
					if err != nil {
						t.Fatal(err)
					}
					s, err := Start(Config{ID: 1, Cluster: 1, Dir: filepath.Join(dir, "data"), Founding: []core.Member{{ID: 1}},
						Machine: kv.NewOn(kv.DefaultLimits(), &failing{file, calls}), Listener: listen(t, anyPort)})
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() {
						if err := errors.Join(s.Close(), file.Close()); err != nil {
							t.Error(err)
						}
					})
					return s
				}
				s := start(calls)
				written := 0
				for failed := false; !failed; {
					result, err := s.Propose(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpIncrement, Key: []byte("n"), Delta: 1}))
					var r kv.Reply
					switch {
					case errors.Is(err, ErrNotLeader):
						continue
					case err != nil:
						failed = true
					case kv.DecodeReply(result.Reply, &r) != nil || r.Number != int64(written+1):
						t.Fatalf("after %d writes: %+v", written, r)
					default:
						written++
					}
					result, err = s.Read(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpGet, Key: []byte("n")}), level)
					if err == nil && (kv.DecodeReply(result.Reply, &r) != nil || string(r.Value) != fmt.Sprint(written)) {
						t.Fatalf("after %d writes, a read finds %+v", written, r)
					}
				}
				<-s.Done()
				var halted *replica.HaltError
				if err := s.Err(); !errors.Is(err, errFull) || !errors.As(err, &halted) || halted.Reason != replica.HaltStateMachine || !strings.Contains(err.Error(), "the engine has failed") {
					t.Errorf("it says %v", err)
				}
				if err := s.Close(); err != nil {
					t.Fatal(err)
				}
				if r := do(t, start(1000), kv.Command{Op: kv.OpGet, Key: []byte("n")}); string(r.Value) != fmt.Sprint(written) && string(r.Value) != fmt.Sprint(written+1) && written > 0 {
					t.Errorf("after a start there is %q, and %d were acknowledged", r.Value, written)
				}
			})
		}
	}
}
