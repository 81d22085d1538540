package reboot

import (
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/engine"
	"github.com/seaworthy-raft/seaworthy/internal/engine/runner"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/calls"
	"github.com/seaworthy-raft/seaworthy/simtest/internal/rebuilt"
)

// Serve does the work of a driver or of a worker, and exits.
func Serve(t *testing.T, s *calls.Subject) {
	request, err := rebuilt.Received()
	if err != nil {
		t.Fatal(err)
	}
	s.Ignore = request.Ignore

	if os.Getenv(engine.ScratchVariable) != "" {
		err = work(t, s)
	} else {
		err = request.Reply(drive(&request, s))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "simtest:", err)
		os.Exit(2)
	}
	os.Exit(0)
}

// seedsMin is the number of seeds that a theme runs however long they take.
const seedsMin = 4

// drive runs the seeds of a request on all cores, until the first failure.
func drive(request *rebuilt.Request, s *calls.Subject) *rebuilt.Answer {
	workers, err := runner.Own()
	if err != nil {
		return &rebuilt.Answer{Refusal: err.Error()}
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // It closes when the test that has asked is gone.
		cancel()
	}()

	var running []chan *seedRun // in the order of their seeds, so that the answer does not depend on timing
	answer := &rebuilt.Answer{Crashes: map[string]int{}}
	finishOldest := func() {
		run := <-running[0]
		running = running[1:]
		if ctx.Err() == nil && !run.addTo(answer) {
			cancel()
		}
	}

	started := 0
	for n := uint64(0); n < request.Count && ctx.Err() == nil; n++ {
		seed := request.First + n
		if themeOf(seed) != request.Theme {
			continue
		}
		if request.CPU > 0 && started >= seedsMin && workers.CPU() > shareOf(request.Theme, request.CPU) {
			answer.Left++
			continue
		}

		done := make(chan *seedRun, 1)
		go func() {
			run := &seedRun{workers: workers, subject: s, plan: drawPlan(seed, request.Operations), artifacts: request.Artifacts}
			run.run(ctx)
			done <- run
		}()
		started++
		running = append(running, done)
		if len(running) >= runtime.GOMAXPROCS(0) {
			finishOldest()
		}
	}
	for len(running) > 0 {
		finishOldest()
	}
	return answer
}

// shareOf returns a theme's part of the time for all.
func shareOf(theme rebuilt.Theme, all time.Duration) (share time.Duration) {
	for _, other := range themes {
		if other == theme {
			share += all / time.Duration(len(themes))
		}
	}
	return share
}
