//go:build seaworthy_exact

package kernel_test

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
)

// These tests call the hooks of package net themselves, so they cannot reach a network even if the patch is broken.
func mustFailTheRun(t *testing.T, address string, call func()) {
	r := engine.Run(t, engine.Config{Seed: 1, Timeline: io.Discard}, func(w *engine.World) engine.Requests {
		call()
		w.End()
		return engine.Requests{}
	})
	if r.Property != engine.NoRealSocket || !strings.Contains(r.Detail, address) || !strings.Contains(r.Detail, t.Name()) {
		t.Errorf("want a violation that names the address and the caller, got %+v", r)
	}
}

func TestARealSocketFailsARun(t *testing.T) {
	remote := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 80}
	mustFailTheRun(t, remote.String(), func() { _, _ = net.Sim.Open(t.Context(), "tcp", nil, remote) })
}

func TestARealLookupFailsARun(t *testing.T) {
	mustFailTheRun(t, "host.invalid", func() { net.Sim.Lookup("host.invalid") })
}
