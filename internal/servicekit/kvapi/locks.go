package kvapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
)

// LockIDBytes is the length of the random ID at the start of a lock's value, before it is encoded in hexadecimal.
const LockIDBytes = 16

// SplitLock splits the value of a lock's key into the ID of the acquisition and the holder's own value. It reports
// false for a value that package client has not written.
func SplitLock(value []byte) (id, rest []byte, ok bool) {
	const n = 2 * LockIDBytes
	if len(value) <= n || value[n] != ' ' {
		return nil, nil, false
	}
	var raw [LockIDBytes]byte
	_, err := hex.Decode(raw[:], value[:n])
	return value[:n], value[n+1:], err == nil
}

// TicketPrefix begins the keys with which clients wait for locks.
const TicketPrefix = "seaworthy/waiters/"

// IsTicket reports whether a key is that of a client that waits for a lock.
func IsTicket(key []byte) bool { return bytes.HasPrefix(key, []byte(TicketPrefix)) }

// LockQueue returns the prefix of the tickets for one lock. It has a hash of the name, because a name may be as long as
// any key, or a prefix of another.
func LockQueue(name []byte) []byte {
	sum := sha256.Sum256(name)
	return fmt.Appendf(nil, "%s%x/", TicketPrefix, sum[:12])
}

// The first byte of a ticket's value is its state. The rest is padding.
const (
	TicketNew      = 'n' // its waiter has never been called
	TicketCalled   = '?' // it expires soon, unless its waiter answers
	TicketAnswered = 'a'
)
