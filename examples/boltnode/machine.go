package main

import (
	"encoding/binary"
	"maps"
	"slices"
)

// A machine is the replicated state. A command is a key and a value, and a snapshot is one command for each key.
type machine map[string]string

func appendCommand(b []byte, key, value string) []byte {
	for _, field := range []string{key, value} {
		b = binary.AppendUvarint(b, uint64(len(field)))
		b = append(b, field...)
	}
	return b
}

// apply executes a sequence of commands. It ignores a malformed rest, as every replica will.
func (m machine) apply(commands []byte) {
	for {
		key, rest, hasKey := cutField(commands)
		value, rest, hasValue := cutField(rest)
		if !hasKey || !hasValue {
			return
		}
		m[key] = value
		commands = rest
	}
}

func cutField(b []byte) (field string, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return "", nil, false
	}
	return string(b[n:][:size]), b[n:][size:], true
}

// snapshot sorts the keys, so that equal states have equal bytes.
func (m machine) snapshot() (data []byte) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		data = appendCommand(data, key, m[key])
	}
	return data
}

// digest is for hosttest, which compares it across replicas.
func (m machine) digest() uint64 { return checksum(m.snapshot()) }
