package transport

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Callers that enter the window together reach the link in any order, and a leader sets late commands aside.
func TestWindowFollowsTheLinkInAnyOrder(t *testing.T) {
	const (
		commandBytes = 8 << 10
		commandTime  = 4 * time.Millisecond // on the link
		burst        = 500
	)
	for _, reversed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var w forwardWindow
			w.init()
			fill := func() (sent []passage) {
				for range burst {
					if p, waits := w.try(commandBytes, time.Time{}, true); !waits {
						sent = append(sent, p)
					}
				}
				return sent
			}

			sent := fill()
			if reversed {
				slices.Reverse(sent)
			}
			for _, p := range sent {
				time.Sleep(commandTime)
				w.leave(p, commandApplied)

				// A command that the connection refuses says nothing about the link.
				unsent, _ := w.try(10*commandBytes, time.Time{}, true)
				w.leave(unsent, commandUnsent)
			}

			queue := time.Duration(len(fill())) * commandTime
			if queue < 100*time.Millisecond || queue > 400*time.Millisecond {
				t.Errorf("reversed: %t; the next burst queues for %v", reversed, queue)
			}
		})
	}
}
