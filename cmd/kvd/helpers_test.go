package main

import (
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/loopback"
)

// addresses returns two free addresses, in the form of --member.
func addresses(t *testing.T) string {
	t.Helper()
	var list []string
	for range 2 {
		free, err := loopback.Free()
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, free)
	}
	return strings.Join(list, ",")
}

// eventually polls until done returns true.
func eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s has not happened within a minute", what)
		}
	}
}
