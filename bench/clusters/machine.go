package main

import (
	"encoding/binary"
	"errors"
)

const (
	keys         = 100_000
	keyBytes     = 8
	commandBytes = 16
)

// errNoSnapshots is never expected: no cluster lives long enough to need a snapshot, and none is asked to take one.
var errNoSnapshots = errors.New("snapshots are not supported")

// pairs is the state machine of all clusters. It is minimal, so that the benchmark measures replication.
type pairs map[[keyBytes]byte][8]byte

// command returns a write of a key and an 8-byte value. Consecutive numbers have different keys.
func command(n uint64) []byte {
	c := binary.BigEndian.AppendUint64(make([]byte, 0, commandBytes), (n>>32*7919+n)%keys)
	return binary.BigEndian.AppendUint64(c, n)
}

func (p pairs) put(command []byte) {
	p[[keyBytes]byte(command)] = [8]byte(command[keyBytes:])
}

// get appends the value to reply.
func (p pairs) get(key, reply []byte) []byte {
	value := p[[keyBytes]byte(key)]
	return append(reply, value[:]...)
}
