// Command outbox is a replicated mailing list that welcomes each new subscriber. It shows how a service causes a side
// effect: the command records a mail in the state, and a worker on one replica sends it.
//
// Each acknowledged subscription gets its mail at least once, in order. A mail is repeated only if an attempt has failed
// or could not be recorded, and then with the same ID, by which a receiver can drop it. Try it with:
//
//	go run ./examples/outbox dev
//	curl -d '"ada@example.com"' http://127.0.0.1:8001/v1/call/subscribe
package main

import (
	"context"
	"fmt"
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// The time zone is part of the program, so that commands give the same results on every host.
func init() { time.Local = time.FixedZone("UTC", 0) }

var list = &service.Service[List]{Name: "outbox", New: newList}

// The operations of the list. Only the worker needs the last two.
var (
	Subscribe = service.Command(list, "subscribe", (*List).subscribe)
	Next      = service.Query(list, "next", (*List).next)
	Sent      = service.Command(list, "sent", (*List).sent)
)

func main() {
	list.Setup = func(r *service.Replica) error {
		r.Worker("mail", func(ctx context.Context) error { return deliver(ctx, r.Client(), printMail) })
		return nil
	}
	list.Main()
}

// printMail stands in for a mail provider, which would get the ID as its idempotency key.
func printMail(_ context.Context, m Mail) error {
	_, err := fmt.Printf("mail %d: welcome, %q\n", m.ID, m.To)
	return err
}
