// Package ctxtime provides a sleep that a context can end.
package ctxtime

import (
	"context"
	"time"
)

// Sleep returns after d, or as soon as ctx is done. It reports whether ctx is still active, so a loop on it ends even if d
// is zero.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
