package service

import (
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/server"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
)

type record struct {
	Owner   string
	Balance int64
	Changed time.Time
}

type records struct{ ByID map[string]*record }

// timed measures what the defaults cost a machine.
type timed struct {
	*machine.Machine
	blocked, longest, background atomic.Int64
}

func (m *timed) note(begin time.Time) {
	took := int64(time.Since(begin))
	m.blocked.Add(took)
	m.longest.Store(max(m.longest.Load(), took))
}

func (m *timed) Digest() uint64 {
	defer m.note(time.Now())
	return m.Machine.Digest()
}

func (m *timed) Snapshot() io.WriterTo {
	defer m.note(time.Now())
	return timedSnapshot{m.Machine.Snapshot(), m}
}

type timedSnapshot struct {
	io.WriterTo
	m *timed
}

func (s timedSnapshot) WriteTo(w io.Writer) (int64, error) {
	defer func(begin time.Time) { s.m.background.Add(int64(time.Since(begin))) }(time.Now())
	return s.WriterTo.WriteTo(w)
}

// BenchmarkChecks writes to three replicas with the defaults as fast as they allow, from one snapshot until all have saved
// the next. For the worst replica, it reports the share of that time in which commands waited for digests and snapshots,
// the share with the snapshots' work in the background added, and the longest wait. Run it with -benchtime 1x.
func BenchmarkChecks(b *testing.B) {
	for _, count := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("records=", count), func(b *testing.B) {
			machines, servers := startRecords(b, count)
			began := time.Now()
			var writes atomic.Int64
			for b.Loop() {
				writeUntilSaved(b, servers, count, &writes)
			}
			var blocked, all, longest int64
			for _, m := range machines {
				blocked, all = max(blocked, m.blocked.Load()), max(all, m.blocked.Load()+m.background.Load())
				longest = max(longest, m.longest.Load())
			}
			took := time.Since(began)
			b.ReportMetric(100*float64(blocked)/float64(took), "blocked-%")
			b.ReportMetric(100*float64(all)/float64(took), "total-%")
			b.ReportMetric(float64(longest)/1e6, "longest-ms")
			b.ReportMetric(float64(writes.Load())/took.Seconds(), "writes/s")
		})
	}
}

func startRecords(b *testing.B, count int) (machines []*timed, servers []*server.Server) {
	s := &Service[records]{Name: "records"}
	Command(s, "fill", func(r *records, _ Entry, count int) (int, error) {
		r.ByID = map[string]*record{}
		for i := range count {
			r.ByID[strconv.Itoa(i)] = &record{"owner " + strconv.Itoa(i), int64(i), time.Unix(1.7e9+int64(i), 0).UTC()}
		}
		return count, nil
	})
	Command(s, "add", func(r *records, _ Entry, p struct {
		ID     string
		Amount int64
	}) (int64, error) {
		r.ByID[p.ID].Balance += p.Amount
		return r.ByID[p.ID].Balance, nil
	})
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	var members []core.Member
	var listeners []net.Listener
	for id := range core.ReplicaID(3) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(err)
		members, listeners = append(members, core.Member{ID: id + 1, Address: l.Addr().String()}), append(listeners, l)
	}
	for i, l := range listeners {
		c := server.Config{ID: members[i].ID, Cluster: 1, Dir: b.TempDir(), Listener: l, Founding: members,
			CompareInterval: server.DefaultCompareInterval}
		_, err := (&app{service: s.untyped}).Open(&c, 0)
		check(err)
		machines = append(machines, &timed{Machine: c.Machine.(*machine.Machine)})
		c.Machine = machines[i]
		running, err := server.Start(c)
		check(err)
		b.Cleanup(func() { _ = running.Close() })
		servers = append(servers, running)
	}
	for _, command := range [][]byte{machine.Register(machine.NewHistory()), (&machine.Call{Name: "fill", Argument: fmt.Append(nil, count)}).Encode()} {
		for _, err := servers[0].Submit(b.Context(), command); err != nil; _, err = servers[0].Submit(b.Context(), command) {
			time.Sleep(50 * time.Millisecond) // for a leader
		}
	}
	for i, running := range servers {
		for running.Barrier(b.Context()) != nil {
			time.Sleep(50 * time.Millisecond)
		}
		_, err := running.Snapshot(b.Context())
		check(err)
		machines[i].blocked.Store(0)
		machines[i].background.Store(0)
		machines[i].longest.Store(0)
	}
	return machines, servers
}

func writeUntilSaved(b *testing.B, servers []*server.Server, count int, writes *atomic.Int64) {
	saves := func() (least uint64) {
		least = servers[0].Measures().Snapshots.Read().Count
		for _, s := range servers[1:] {
			least = min(least, s.Measures().Snapshots.Read().Count)
		}
		return least
	}
	var clients sync.WaitGroup
	var done atomic.Bool
	for range 64 {
		clients.Go(func() {
			for !done.Load() {
				argument := fmt.Appendf(nil, `{"ID":"%d","Amount":1}`, writes.Add(1)*7919%int64(count))
				_, _ = servers[0].Submit(b.Context(), (&machine.Call{Name: "add", Argument: argument}).Encode()) // the load goes on
			}
		})
	}
	for before := saves(); saves() == before; {
		time.Sleep(50 * time.Millisecond)
	}
	done.Store(true)
	clients.Wait()
}
