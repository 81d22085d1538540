package nats

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// A JetStream stream with three replicas must keep every acknowledged message. The servers have "sync_interval: always".
// With NO_SYNC=1 they have their default instead, which is a sync every two minutes, and the test must fail. WITHOUT lists
// faults to turn off.
func TestJetStream(t *testing.T) {
	progsim.Run(t, 3, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock")
		w.AllowExits() // it may panic on purpose at a disk error
		w.Without(strings.Fields(os.Getenv("WITHOUT"))...)
		for _, name := range []string{"a", "b", "c"} {
			w.Machine(name, func(dir string) error { return serve(w, name, dir) })
		}

		js, err := createStream()
		if err != nil {
			t.Fatal(err)
		}
		p := &publisher{world: w, js: js, unread: map[uint64]string{}, acknowledged: map[uint64]string{}}
		w.Repeat(200*time.Millisecond, p.publish)
		w.Repeat(200*time.Millisecond, p.publish)
		w.Eventually("every acknowledged message can be read", p.readAll)
	})
}

func serve(w *progsim.World, name, dir string) error {
	s, err := server.NewServer(&server.Options{
		ServerName: name,
		Host:       name,
		Cluster:    server.ClusterOpts{Name: "cluster", Host: name, Port: 6222},
		Routes:     server.RoutesFromStr("nats://a:6222,nats://b:6222,nats://c:6222"),
		NoSigs:     true,

		JetStream:          true,
		StoreDir:           dir,
		SyncAlways:         os.Getenv("NO_SYNC") == "",
		JetStreamMaxMemory: 256 << 20, // the default depends on the real machine
		JetStreamMaxStore:  1 << 30,
	})
	if err != nil {
		return err
	}
	s.ConfigureLogger()
	s.Start()
	w.OnShutdown(func() {
		s.Shutdown()
		s.WaitForShutdown()
	})
	return nil
}

func createStream() (nats.JetStreamContext, error) {
	conn, err := nats.Connect("nats://a,nats://b,nats://c", nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1),
		nats.ReconnectWait(200*time.Millisecond), nats.PingInterval(2*time.Second))
	if err != nil {
		return nil, err
	}
	js, err := conn.JetStream()
	if err != nil {
		return nil, err
	}

	for range 30 {
		_, err = js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3})
		if err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	return js, err
}

type publisher struct {
	world *progsim.World
	js    nats.JetStreamContext
	sent  int
	// acknowledged has the messages by sequence number, and unread those of them that have not been read back.
	acknowledged, unread map[uint64]string
}

func (p *publisher) publish(ctx context.Context) error {
	p.sent++
	message := fmt.Sprint("m", p.sent)
	ack, err := p.js.Publish("s", []byte(message), nats.Context(ctx))
	if err != nil {
		return err
	}

	if earlier, ok := p.acknowledged[ack.Sequence]; ok {
		p.world.Failf("Durability", "sequence number %d was acknowledged for %s, and again for %s", ack.Sequence, earlier, message)
	}
	p.acknowledged[ack.Sequence] = message
	p.unread[ack.Sequence] = message
	return nil
}

func (p *publisher) readAll(ctx context.Context) error {
	if err := p.publish(ctx); err != nil {
		return err
	}
	for _, sequence := range slices.Sorted(maps.Keys(p.unread)) {
		stored, err := p.js.GetMsg("S", sequence, nats.Context(ctx))
		if err != nil {
			return fmt.Errorf("sequence number %d: %w", sequence, err)
		}

		if want := p.unread[sequence]; string(stored.Data) != want {
			p.world.Failf("Durability", "sequence number %d holds %s, but was acknowledged for %s", sequence, stored.Data, want)
		}
		delete(p.unread, sequence)
	}
	return nil
}
