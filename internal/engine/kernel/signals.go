//go:build seaworthy_exact

package kernel

import (
	"os"
	"slices"
	"syscall"
)

// A handler is a channel of signal.Notify, with one of its signals.
type handler struct {
	channel chan<- os.Signal
	signal  os.Signal
}

// signalsMax is the number of the standard signals.
const signalsMax = 31

// orAll returns all signals in place of an empty list.
func orAll(signals []os.Signal) []os.Signal {
	if len(signals) == 0 {
		for s := range syscall.Signal(signalsMax) {
			signals = append(signals, s+1)
		}
	}
	return signals
}

func notify(c chan<- os.Signal, signals []os.Signal) {
	p := isolated()
	if p == nil {
		return
	}
	for _, s := range orAll(signals) {
		p.ignored = slices.DeleteFunc(p.ignored, func(other os.Signal) bool { return other == s })
		if h := (handler{c, s}); !slices.Contains(p.handlers, h) {
			p.handlers = append(p.handlers, h)
		}
	}
	p.listens = true
}

func stopNotifying(c chan<- os.Signal) {
	if p := isolated(); p != nil {
		p.handlers = slices.DeleteFunc(p.handlers, func(h handler) bool { return h.channel == c })
	}
}

func resetSignals(signals []os.Signal) {
	if p := isolated(); p != nil {
		p.handlers = slices.DeleteFunc(p.handlers, func(h handler) bool { return len(signals) == 0 || slices.Contains(signals, h.signal) })
	}
}

func ignoreSignals(signals []os.Signal) {
	resetSignals(signals)
	if p := isolated(); p != nil {
		p.ignored = append(p.ignored, orAll(signals)...)
	}
}

// Catches reports whether the process has asked signal.Notify for a signal.
func (p *Process) Catches(s os.Signal) bool {
	return slices.ContainsFunc(p.handlers, func(h handler) bool { return h.signal == s })
}

// Signal delivers a signal. It has no effect unless the process catches it.
func (p *Process) Signal(s os.Signal) {
	outside(func() {
		for _, h := range p.handlers {
			if h.signal != s {
				continue
			}
			select {
			case h.channel <- s:
			default:
			}
		}
	})
}

// signalSelf replaces the call kill, if a process aims that at itself.
func (p *Process) signalSelf(s syscall.Signal) {
	fatal := []syscall.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGABRT, syscall.SIGTERM}
	switch {
	case s == syscall.SIGKILL, slices.Contains(fatal, s) && !p.Catches(s) && !slices.Contains(p.ignored, os.Signal(s)):
		exit(128+int(s), "") // a shell's code
	case !p.killed:
		p.Signal(s)
	}
}
