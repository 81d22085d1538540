package user

import (
	"bytes"
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

func TestOneSeed(t *testing.T) {
	progsim.Run(t, 1, func(w *progsim.World) {
		w.With("power-loss", "disk-error", "clock", "kill", "restart", "freeze")
		w.Machine("db", func(dir string) error {
			w.Repeat(200*time.Millisecond, func(context.Context) error { return Append(dir+"/journal", "record") })
			return nil
		})
	})
}

func TestOnlyTheLockIsInDir(t *testing.T) {
	data := t.TempDir()
	progsim.Run(t, 2, func(w *progsim.World) {
		w.With("power-loss")
		w.Machine("db", func(dir string) error {
			w.Repeat(time.Second, func(context.Context) error { return Append(data+"/journal", "record") })
			return Append(dir+"/lock", "held")
		})
	})
}

func TestRestartLoop(t *testing.T) {
	progsim.Run(t, 50, func(w *progsim.World) {
		w.With("power-loss")
		w.Machine("db", func(dir string) error {
			if data, _ := os.ReadFile(dir + "/journal"); bytes.Contains(data, []byte{0}) {
				return errors.New("invalid database")
			}
			w.Repeat(200*time.Millisecond, func(context.Context) error { return Append(dir+"/journal", "record") })
			return nil
		})
	})
}
