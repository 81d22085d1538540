package ctxtime

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, c := range []struct {
			asked, slept time.Duration
			active       bool
		}{{time.Second, time.Second, true}, {time.Hour, 2 * time.Second, false}, {0, 0, false}} {
			began := time.Now()
			active := Sleep(ctx, c.asked)
			if slept := time.Since(began); active != c.active || slept != c.slept {
				t.Errorf("Sleep(%v) = %t after %v, want %t after %v", c.asked, active, slept, c.active, c.slept)
			}
		}
	})
}
