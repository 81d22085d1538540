package cli

import (
	"context"
	"sync"
	"time"
)

// GraceOver returns a function that reports whether the grace period is over. The period begins with the first call that
// finds ctx done. The function is safe for concurrent use.
func GraceOver(ctx context.Context, period time.Duration) func() bool {
	began := sync.OnceValue(time.Now)
	return func() bool { return ctx.Err() != nil && time.Since(began()) >= period }
}
