package serversim

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
)

// tearDown waits for all processes to shut down, and reports the goroutines, files and budgets that remain in use.
func (w *World) tearDown() {
	done := make(chan struct{})
	go func() {
		w.volleyCalls.running.Wait()
		w.others.Wait()
		w.supervisors.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(recoveryBound):
	}
	w.Host.Kill(false)
	w.FrailHost.Kill(false)
	time.Sleep(time.Minute) // for dials and timeouts that outlive their callers
	if stacks := othersInBubble(); len(stacks) > 0 {
		w.Fail(plan.NoLeak, fmt.Sprintf("%d goroutines remain after all replicas and clients have stopped:\n%s",
			len(stacks), strings.Join(stacks[:min(len(stacks), 20)], "\n\n")))
		return
	}

	// The replica of a killed process is closed too, and most processes that have met a fault end that way.
	for _, p := range w.processes {
		if open := p.System.OpenPaths(); len(open) > 0 {
			w.Fail(plan.NoLeak, fmt.Sprintf("%v has stopped, and has never closed %s", p, strings.Join(open, ", ")))
		}
	}
	for _, r := range w.audited {
		if leaked := r.trail.Leaked(); len(leaked) > 0 {
			w.Fail(plan.NoLeak, fmt.Sprintf("%v has stopped, and has not released %s", r, strings.Join(leaked, ", ")))
		}
	}
}

var bubbleName = regexp.MustCompile(`synctest bubble \d+\b`)

// othersInBubble returns the stacks of the goroutines in the caller's bubble, except for its own and the test's.
func othersInBubble() (stacks []string) {
	text := make([]byte, 64<<10)
	for n := runtime.Stack(text, true); ; n = runtime.Stack(text, true) {
		if n < len(text) {
			text = text[:n]
			break
		}
		text = make([]byte, 4*len(text))
	}
	all := strings.Split(string(text), "\n\n")
	own := bubbleName.FindString(all[0])
	for _, stack := range all[1:] {
		header, _, _ := strings.Cut(stack, "\n")
		if bubbleName.FindString(header) == own && !strings.Contains(stack, "\ntesting/synctest.") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
