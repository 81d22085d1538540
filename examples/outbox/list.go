package main

import (
	"errors"

	"github.com/seaworthy-raft/seaworthy/service"
)

// These limits bound the state, also while mail cannot be sent.
const (
	addressBytesMax = 254
	subscribersMax  = 100_000
)

// List is the replicated state.
type List struct {
	Subscribers map[string]bool
	Outbox      []Mail // oldest first
}

// Mail is a welcome that has yet to be sent.
type Mail struct {
	ID uint64 // unique, and never zero
	To string
}

func newList() *List { return &List{Subscribers: map[string]bool{}} }

// subscribe changes the list and queues the mail in one command, so neither happens without the other.
func (l *List) subscribe(e service.Entry, address string) (struct{}, error) {
	switch {
	case l.Subscribers[address]:
		return struct{}{}, nil
	case address == "" || len(address) > addressBytesMax:
		return struct{}{}, errors.New("the address is empty or too long")
	case len(l.Subscribers) == subscribersMax:
		return struct{}{}, errors.New("the list is full")
	}

	l.Subscribers[address] = true
	l.Outbox = append(l.Outbox, Mail{ID: e.Index, To: address})
	return struct{}{}, nil
}

// next returns the oldest mail, or the zero Mail if there is none.
func (l *List) next(struct{}) (Mail, error) {
	if len(l.Outbox) == 0 {
		return Mail{}, nil
	}
	return l.Outbox[0], nil
}

// sent removes the oldest mail if it has this ID. A late call by an earlier worker therefore removes no other mail.
func (l *List) sent(_ service.Entry, id uint64) (struct{}, error) {
	if len(l.Outbox) > 0 && l.Outbox[0].ID == id {
		l.Outbox = l.Outbox[1:]
	}
	return struct{}{}, nil
}
