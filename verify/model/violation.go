package model

import (
	"fmt"
	"runtime"
	"strings"
)

// Property is a condition that must hold in every reachable state, or for every step.
type Property struct {
	Name      string
	Statement string
}

// Violation is a property that does not hold, with the evidence.
type Violation struct {
	Property *Property
	Detail   string
}

func (v *Violation) Error() string { return v.Property.Name + " is violated: " + v.Detail }

func violate(p *Property, format string, args ...any) {
	panic(&Violation{p, fmt.Sprintf(format, args...)})
}

// Catch calls f and returns the violation that ended it, or nil. A panic that begins in the core is a violation too.
// Other panics continue.
func Catch(f func()) (v *Violation) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case *Violation:
			v = p
		default:
			function, ok := panickedInCore()
			if !ok {
				panic(p)
			}
			v = &Violation{noPanic, fmt.Sprintf("%s: %v", function, p)}
		}
	}()
	f()
	return nil
}

// panickedInCore returns the innermost function of the core on the stack of the running panic.
func panickedInCore() (function string, ok bool) {
	stack := make([]uintptr, 64)
	frames := runtime.CallersFrames(stack[:runtime.Callers(0, stack)])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if _, name, ok := strings.Cut(f.Function, "/seaworthy/core"); ok && !strings.HasPrefix(name, "_test") {
			return "core" + name, true
		}
	}
	return "", false
}
