package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

// Under faults and with a provider that fails, no mail leaves the outbox unsent, and a worker sends each mail once and in
// order.
func TestOutboxUnderFaults(t *testing.T) {
	var received sync.Map
	var attempts, recorded atomic.Int64

	s := &service.Service[List]{Name: list.Name, New: newList}
	service.Command(s, Subscribe.Name(), (*List).subscribe)
	service.Query(s, Next.Name(), (*List).next)
	service.Command(s, Sent.Name(), func(l *List, e service.Entry, id uint64) (struct{}, error) {
		before := l.Outbox
		result, err := l.sent(e, id)
		for _, m := range before[:len(before)-len(l.Outbox)] {
			recorded.Add(1)
			if _, ok := received.Load(m); !ok {
				t.Errorf("%+v is lost", m)
			}
		}
		return result, err
	})
	s.Setup = func(r *service.Replica) error {
		r.Worker("mail", func(ctx context.Context) error {
			var last Mail
			return deliver(ctx, r.Client(), func(_ context.Context, m Mail) error {
				if m.ID <= last.ID {
					t.Errorf("%+v follows %+v", m, last)
				}
				last = m
				if attempts.Add(1)%20 == 0 {
					return errors.New("the provider is busy")
				}
				received.Store(m, true)
				return nil
			})
		})
		return nil
	}

	servicetest.Simulate(t, s, servicetest.Options[List]{Seeds: testsize.Pick(3, 20), Arguments: []servicetest.Generator{
		servicetest.Arguments(Subscribe, func(r *rand.Rand) string { return fmt.Sprint(r.IntN(60), "@example.com") }),
		servicetest.Arguments(Sent, func(*rand.Rand) uint64 { return 0 }), // only the worker may remove a mail
	}})
	if recorded.Load() == 0 {
		t.Error("no mail was sent")
	}
}

// A worker that must stop in the middle of a mail leaves the rest to the next leader's.
func TestOutboxAcrossTransfer(t *testing.T) {
	received := make(chan Mail, 100)
	var transfer sync.Once
	s := *list
	s.Setup = func(r *service.Replica) error {
		r.Worker("mail", func(ctx context.Context) error {
			return deliver(ctx, r.Client(), func(ctx context.Context, m Mail) error {
				transfer.Do(func() {
					for ctx.Err() == nil {
						_ = r.Server().Transfer(ctx, 0) // repeated until it has worked
						time.Sleep(10 * time.Millisecond)
					}
				})
				received <- m
				return nil
			})
		})
		return nil
	}

	c, _ := servicetest.Start(t, &s)
	addresses := []string{"ada", "bob", "eve"}
	for _, address := range addresses {
		if _, err := Subscribe.Call(t.Context(), c, address); err != nil {
			t.Fatal(err)
		}
	}

	var last Mail
	for _, address := range addresses {
		m := <-received
		if m == last { // a slow machine may not record it in time
			m = <-received
		}
		if m.To != address {
			t.Fatalf("%+v follows %+v, want a mail to %s", m, last, address)
		}
		last = m
	}
}
