package main

import (
	"context"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// deliver sends the mails of the outbox, until ctx is done or a step fails. A mail for which send returns an error is
// tried again before any other, so send must return nil for one that can never be delivered.
func deliver(ctx context.Context, c *service.Client, send func(context.Context, Mail) error) error {
	// A mail that has left should be recorded even if the worker must stop, so that call gets a little longer.
	recording, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	context.AfterFunc(ctx, func() { time.AfterFunc(900*time.Millisecond, cancel) })

	var next service.Update[Mail]
	for {
		var err error
		if next, err = Next.Wait(ctx, c, struct{}{}, next); err != nil || ctx.Err() != nil {
			return err
		}
		if next.Value.ID == 0 {
			continue // the outbox is empty
		}

		if err := send(ctx, next.Value); err != nil {
			return err
		}
		if _, err := Sent.Call(recording, c, next.Value.ID); err != nil {
			return err
		}
	}
}
