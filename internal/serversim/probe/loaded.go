package probe

import "sync/atomic"

// LoadsAll is the wal.Options.LoadBytes with which the simulation itself opens a log. NoteLoaded ignores those.
const LoadsAll = 1 << 62

var loaded atomic.Uint64

// NoteLoaded is called while a log is recovered, if the entries that it holds in memory include committed ones
// other than the last, which always stays.
func NoteLoaded(bytes, loadBytes uint64) {
	if loadBytes != LoadsAll && bytes > loaded.Load() {
		loaded.Store(bytes)
	}
}

// Loaded returns the largest size that NoteLoaded has seen.
func Loaded() uint64 { return loaded.Load() }
