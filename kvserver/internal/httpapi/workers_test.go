package httpapi

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The bubble fails the test if a call waits for another, or if a goroutine stays behind.
func TestWorkersRunAllCallsAtOnceAndEnd(t *testing.T) {
	for name, end := range map[string]func(stopped chan struct{}){
		"idle":    func(chan struct{}) { time.Sleep(2 * workerLife) },
		"stopped": func(stopped chan struct{}) { close(stopped) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stopped := make(chan struct{})
				w := workers{stopped: stopped}
				for calls := 1; calls <= 10; calls++ {
					var running sync.WaitGroup
					running.Add(calls)
					for range calls {
						w.run(func() {
							running.Done()
							running.Wait()
						})
					}
					running.Wait()
					time.Sleep(workerLife / 3)
				}
				end(stopped)
			})
		})
	}
}
