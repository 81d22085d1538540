// Package cli holds the error handling and the output helpers that this module's commands share.
package cli

import (
	"errors"
	"fmt"
	"slices"
)

// usageError marks an error in the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// Usage marks err as a usage error: a mistake in the command line, after which a command should point to its --help.
// The message does not change. Usage returns nil if err is nil.
func Usage(err error) error {
	if err == nil {
		return nil
	}
	return usageError{err}
}

// Usagef returns a usage error, formatted as by fmt.Errorf.
func Usagef(format string, args ...any) error { return Usage(fmt.Errorf(format, args...)) }

// IsUsage reports whether err is or wraps a usage error.
func IsUsage(err error) bool {
	_, ok := errors.AsType[usageError](err)
	return ok
}

// internalError marks an error that the user did not cause.
type internalError struct{ error }

func (e internalError) Unwrap() error { return e.error }

// Internal marks err as an error that the user did not cause. It is for commands that treat all other errors as usage errors.
// The message does not change. Internal returns nil if err is nil.
func Internal(err error) error {
	if err == nil {
		return nil
	}
	return internalError{err}
}

// IsInternal reports whether err is or wraps an error that Internal has marked.
func IsInternal(err error) bool {
	_, ok := errors.AsType[internalError](err)
	return ok
}

// RefuseDash returns a usage error if one of the paths is "-", which users expect to mean a standard stream. It is for
// arguments that cannot be streams. what names the flag or the argument.
func RefuseDash(what string, paths ...string) error {
	if slices.Contains(paths, "-") {
		return Usagef("%s cannot be standard input or output: give a path, or ./- if its name is -", what)
	}
	return nil
}
