package client

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/kvapi"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// Waiters do not renew their tickets, because the cost of a waiter would then grow with the length of the queue. A
// crash shows only when the lock is free and the first waiter does not take it. A waiter behind it then calls the roll:
// it marks tickets as called, and gives them a short TTL. A live waiter answers by rewriting its ticket. One that was
// too slow writes it again later, at its old place.
//
// The roll has the tickets before the caller's, and all that were never called. One call thus removes all waiters that
// have crashed so far, and costs each of the others one entry. To keep later calls short, waiters near the front call
// first.
const (
	// stallTime is how long the first waiter may leave the lock free before it is called. Each further place in the
	// queue adds stallStep, so that only one waiter calls.
	stallTime = 500 * time.Millisecond
	stallStep = 50 * time.Millisecond
	// answerTime is how long a called ticket lives. It covers a poll, and an attempt at a hung replica.
	answerTime = 3 * time.Second
	// Only the first reachMin waiters call. That number grows by the same factor for each poll in which none has.
	reachMin = 8
)

// stall is what a waiter has seen of a free lock that is another's to take. The zero value is nothing.
type stall struct {
	first uint64    // the version of the first ticket
	until time.Time // when its waiter is overdue
	reach uint32
}

// reach returns how many tickets the waiter reads from the front of the queue.
func (w *waiter) reach() uint32 {
	if !w.patient { // TryLock cannot wait for others to call
		return kv.ScanItemsMax
	}
	return max(w.stall.reach, reachMin)
}

// examineStall calls the roll if that is due. front has the tickets before the waiter's own, read while the lock is
// free. It returns the time until the next step.
func (w *waiter) examineStall(ctx context.Context, front *Reply) (time.Duration, error) {
	s, first := &w.stall, &front.Items[0]
	poll := pollInterval - rand.N(pollInterval/4)
	switch {
	case stateOf(first) == kvapi.TicketCalled:
		*s = stall{first: first.Version}
		return poll, nil
	case first.Version != s.first && s.first != 0 && !w.patient: // the queue moves
		return 0, ErrLocked
	case first.Version != s.first:
		*s = stall{first: first.Version}
	case time.Now().Before(s.until):
		return min(time.Until(s.until), poll), nil
	case !front.More || w.reach() >= kv.ScanItemsMax:
		return poll, w.callRoll(ctx)
	}
	wait := stallTime + stallStep*time.Duration(min(len(front.Items), reachMin))
	if front.More && w.patient {
		wait, s.reach = wait+pollInterval, min(w.reach()*reachMin, kv.ScanItemsMax)
	}
	s.until = time.Now().Add(wait)
	return min(wait, poll), nil
}

// callRoll marks tickets as called, unless the lock has been taken or another waiter has called first.
func (w *waiter) callRoll(ctx context.Context) error {
	var roll []kv.Item
	for from, more := w.queue, true; more; {
		page, err := w.scan(ctx, from, kv.PrefixEnd(w.queue), 0, false)
		if err != nil || len(page.Items) == 0 {
			return err
		}
		for _, t := range page.Items {
			order, state := bytes.Compare(t.Key, w.ticket), stateOf(&t)
			if order < 0 && state != kvapi.TicketCalled || order > 0 && state == kvapi.TicketNew {
				roll = append(roll, t)
			}
		}
		from, more = kv.NextKey(page.Items[len(page.Items)-1].Key), page.More
	}
	if len(roll) == 0 || roll[0].Version != w.stall.first {
		return nil
	}
	guard := []condition{{w.lock.key, 0}}
	for batch := range slices.Chunk(roll, kv.TxnConditionsMax-1) {
		call := transaction{If: guard}
		for _, t := range batch {
			value := bytes.Repeat([]byte{' '}, min(max(len(t.Value), 1), ticketPaddingMax))
			value[0] = kvapi.TicketCalled
			call.If = append(call.If, condition{t.Key, t.Version})
			call.Write = append(call.Write, write{Key: t.Key, Put: value, TTL: answerTime.String()})
		}
		version, _, err := w.lock.client.transact(ctx, &call)
		if err != nil || version == 0 && guard != nil {
			return err
		}
		guard = nil // a later batch that fails is left to a later call
	}
	return nil
}
