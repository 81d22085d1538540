package main

import (
	"bytes"
	"strings"
	"testing"
)

func TestKeysAreDistinctAndOfTheStatedSize(t *testing.T) {
	seen := map[string]bool{}
	for i := range 10_000 {
		_, rest, _ := bytes.Cut(appendSet(nil, i*1000), []byte("$18\r\n"))
		key, value, _ := strings.Cut(string(rest), "\r\n$100\r\n")
		if len(key) != 18 || len(value) != 100+len("\r\n") || seen[key] {
			t.Fatalf("key %q, with a value of %d bytes", key, len(value))
		}
		seen[key] = true
	}
}

func TestCPUTimeIsReadFromProc(t *testing.T) {
	if got := numbersAfter("7 (a) b) S 1 7 7 0 -1 4194560 900 0 3 0 120 34 5 6 20", ") ", 11, 2); got != 154 {
		t.Errorf("got %v ticks", got)
	}
}
