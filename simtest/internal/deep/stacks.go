package deep

import (
	"reflect"
	"regexp"
	"strings"
)

// Many libraries record the call stack in an error. It includes the frames of whoever called the state machine, so it
// differs between correct replicas. Within an error, a stack therefore counts as empty. It is recognized by its
// content, because the names of types and fields vary, and may as well be those of data.

var (
	errorType = reflect.TypeFor[error]()
	// sourcePosition matches a Go file's name at the end of a text, or with a line number.
	sourcePosition = regexp.MustCompile(`\.go($|:\d)`)
	// printedStack matches the header of debug.Stack, or the first line with a position if more follow.
	printedStack = regexp.MustCompile(`goroutine \d+ \[running|\S+\.go:\d+.*\n(?s:.*)\.go:\d`)
)

// isStack reports whether v, a slice or an array, lists stack frames.
func isStack(v reflect.Value) bool { return v.Len() > 0 && isFrame(v.Index(0)) }

// isFrame reports whether v is a place in the program, or a struct with one.
func isFrame(v reflect.Value) bool {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	v = reflect.Indirect(v)
	if !v.IsValid() || isError(v.Type()) { // A list of errors is no stack, even if each has a position.
		return false
	}
	if v.Kind() != reflect.Struct {
		isFileName := v.Kind() == reflect.String && strings.HasSuffix(v.String(), ".go") // It has no line number.
		return isPlace(v) && !isFileName
	}
	for i := range v.NumField() {
		if isPlace(v.Field(i)) {
			return true
		}
	}
	return false
}

// isPlace reports whether v is a program counter or a position in Go source.
func isPlace(v reflect.Value) bool {
	if v.Kind() == reflect.String {
		return sourcePosition.MatchString(v.String())
	}
	return v.Kind() == reflect.Uintptr && !isError(v.Type()) // syscall.Errno is a uintptr too
}

func isError(t reflect.Type) bool { return reflect.PointerTo(t).Implements(errorType) }

// beforeStack returns the part of text that precedes a printed stack, or all of it.
func beforeStack(text string) string {
	if !strings.Contains(text, ".go:") {
		return text
	}
	if at := printedStack.FindStringIndex(text); at != nil {
		return text[:at[0]]
	}
	return text
}
