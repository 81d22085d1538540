package cli

import (
	"errors"
	"fmt"
	"io"
	"testing"
)

func TestUsage(t *testing.T) {
	err := Usagef("--from %d: %w", 3, io.EOF)
	if got, want := err.Error(), "--from 3: EOF"; got != want {
		t.Errorf("message %q, want %q", got, want)
	}
	if !errors.Is(err, io.EOF) {
		t.Error("a usage error hides its cause")
	}
	for _, err := range []error{err, fmt.Errorf("log: %w", err), errors.Join(io.EOF, err)} {
		if !IsUsage(err) {
			t.Errorf("IsUsage(%q) = false", err)
		}
	}
	for _, err := range []error{io.EOF, nil, Usage(nil)} {
		if IsUsage(err) {
			t.Errorf("IsUsage(%v) = true", err)
		}
	}
}
