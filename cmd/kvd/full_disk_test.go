package main

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/seaworthy-raft/seaworthy/internal/host/serverenv"
	"github.com/seaworthy-raft/seaworthy/server"
)

// fullEngine is an engine whose disk is full.
type fullEngine struct{ wait func() bool }

func (e *fullEngine) OnFull(wait func() bool) { e.wait = wait }
func (*fullEngine) Close() error              { return nil }

// The replica learns that the engine waits for space, so that its liveness probe asks for no restart.
func TestReplicaKnowsThatTheEngineAwaitsSpace(t *testing.T) {
	c := &server.Config{ID: 1, Cluster: 1, Dir: t.TempDir()}
	instance, err := storeOptions{engine: memory}.open(c)
	if err != nil {
		t.Fatal(err)
	}
	defer instance.Close()
	awaitsSpace := serverenv.EnvOf(c).MachineAwaitsSpace

	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		engine := &fullEngine{}
		waitWhenFull(ctx, engine, &instance.(*store).awaitsSpace, slog.New(slog.DiscardHandler))
		go engine.wait()
		synctest.Wait()
		during := awaitsSpace()

		stop()
		synctest.Wait()
		if !during || awaitsSpace() {
			t.Errorf("awaitsSpace returned %v during the wait, and %v after it", during, awaitsSpace())
		}
	})
}
