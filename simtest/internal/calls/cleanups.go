package calls

import (
	"reflect"
	"sync"
	"testing"
)

// A constructor may pass the Stop of a ticker, or the cancel function of a context, to t.Cleanup. If it has run in a bubble,
// that function would use a timer or a channel of the bubble from outside, and the runtime would end the process. So the
// function is taken from the test, and is called in the bubble once its state machine has been closed.
//
// Package testing offers no way to do that, so this file uses its private fields. With a release of Go that lacks them, it
// finds no functions, and the tests of simtest fail.

// A cleanupStack has the functions that a test has passed to t.Cleanup since a certain moment.
type cleanupStack struct {
	mu        *sync.RWMutex
	functions *[]func()
	older     int // the number of functions from before that moment
}

// watchCleanups returns the stacks of t and of its parents. It leaves out the parents of a parallel test, because other tests
// may add functions to those meanwhile.
func watchCleanups(t testing.TB) (stacks []cleanupStack) {
	for test := reflect.ValueOf(t); test.Kind() == reflect.Pointer && !test.IsNil(); test = test.Elem().FieldByName("parent") {
		mu := privateField[sync.RWMutex](test, "mu")
		functions := privateField[[]func()](test, "cleanups")
		parallel := privateField[bool](test, "isParallel")
		if mu == nil || functions == nil || parallel == nil {
			break
		}

		mu.RLock()
		stacks = append(stacks, cleanupStack{mu: mu, functions: functions, older: len(*functions)})
		mu.RUnlock()
		if *parallel {
			break
		}
	}
	return stacks
}

// privateField returns the address of a field of the struct at pointer, or nil if that has no such field of type T.
func privateField[T sync.RWMutex | []func() | bool](pointer reflect.Value, name string) *T {
	field := pointer.Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}

// pop removes the latest function from its test, or returns nil.
func (s cleanupStack) pop() func() {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := len(*s.functions) - 1
	if last < s.older {
		return nil
	}
	f := (*s.functions)[last]
	*s.functions = (*s.functions)[:last]
	return f
}
