// Package tested lets a tester turn off the precautions with which an adapter protects a server from its state machine.
// The state machine's own library does not take them, so they would hide bugs.
package tested

// Mode is embedded in an adapter, under an unexported name. It adds nothing to the adapter's API.
type Mode struct{ on bool }

func (m *Mode) mode() *Mode { return m }

// An Adapter embeds Mode.
type Adapter interface{ mode() *Mode }

// Mark declares that a runs in a tester. Call it before a's first use.
func Mark(a Adapter) { a.mode().on = true }

// Is reports whether Mark has been called.
func Is(a Adapter) bool { return a.mode().on }
