// Package kvtest is a conformance test suite for implementations of kv.Engine. It checks the documented contract, and
// that a store on the engine behaves exactly like one in memory.
//
//	func TestEngine(t *testing.T) {
//		kvtest.TestEngine(t, func(t *testing.T) kv.Engine { ... })
//	}
//
// Run it with the race detector too. sorted_test.go contains a minimal engine.
package kvtest
