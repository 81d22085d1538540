package deep

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"testing"
)

type detailedError[T any] struct {
	text   string
	detail T
}

func (e *detailedError[T]) Error() string { return e.text }

func errorWith[T any](text string, detail T) error { return &detailedError[T]{text, detail} }

func programCounters() []uintptr {
	pcs := make([]uintptr, 32)
	return pcs[:runtime.Callers(1, pcs)]
}

func framesAs[T any](convert func(runtime.Frame) T) (all []T) {
	frames := runtime.CallersFrames(programCounters())
	for f, more := frames.Next(); more; f, more = frames.Next() {
		all = append(all, convert(f))
	}
	return all
}

func TestStacksInErrorsAreLeftOut(t *testing.T) {
	type position struct {
		path string
		line int
	}
	line := func(f runtime.Frame) string { return fmt.Sprintf("%s:%d", f.File, f.Line) }
	for name, newError := range map[string]func(string) error{
		"slice":    func(s string) error { return errorWith(s, programCounters()) },
		"pointer":  func(s string) error { return errorWith(s, new(programCounters())) },
		"array":    func(s string) error { return errorWith(s, struct{ pcs [3]uintptr }{[3]uintptr(programCounters())}) },
		"iterator": func(s string) error { return errorWith(s, runtime.CallersFrames(programCounters())) },
		"frames":   func(s string) error { return errorWith(s, framesAs(func(f runtime.Frame) runtime.Frame { return f })) },
		"positions": func(s string) error {
			return errorWith(s, framesAs(func(f runtime.Frame) *position { return &position{f.File, f.Line} }))
		},
		"lines":   func(s string) error { return errorWith(s, framesAs(line)) },
		"text":    func(s string) error { return errorWith(s, strings.Join(framesAs(line), "\n")) },
		"bytes":   func(s string) error { return errorWith(s, debug.Stack()) },
		"message": func(s string) error { return fmt.Errorf("%s: %s", s, debug.Stack()) },
		"wrapped": func(s string) error { return errors.Join(fmt.Errorf("a: %w", errorWith(s, programCounters()))) },
	} {
		here := Capture(newError("refused"), Options{})
		there := Capture(newError("refused"), Options{})
		if d := Diff(here, there, 1); len(d) > 0 {
			t.Errorf("%s: the stack is compared: %v", name, d)
		}
		if len(Diff(here, Capture(newError("full"), Options{}), 1)) == 0 {
			t.Errorf("%s: the message is not compared", name)
		}
	}
}

func TestOtherDataIsNoStack(t *testing.T) {
	type response struct {
		err   error
		files []string
	}
	for name, pair := range map[string][2]response{
		"numbers":        {{err: errorWith("", []int{1})}, {err: errorWith("", []int{2})}},
		"error numbers":  {{err: errorWith("", []syscall.Errno{1})}, {err: errorWith("", []syscall.Errno{2})}},
		"one position":   {{err: errors.Join(errors.New("a.go:1: full"))}, {err: errors.Join(errors.New("a.go:1: empty"))}},
		"file names":     {{err: errorWith("", []string{"a.go"})}, {err: errorWith("", []string{"b.go"})}},
		"after an error": {{errors.New(""), []string{"a.go"}}, {errors.New(""), []string{"b.go"}}},
	} {
		if len(Diff(Capture(pair[0], Options{}), Capture(pair[1], Options{}), 1)) == 0 {
			t.Errorf("%s: the difference is not seen", name)
		}
	}
}
