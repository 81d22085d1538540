// Package ondisk tests correct state machines on plain files, bbolt, Pebble and Badger under power loss. Each store shows
// the precautions that its database needs. The files state_*_test.go have functions for Spec.State, to copy.
package ondisk
