//go:build !unix

package nemesis

// systemFaults is empty on this operating system.
var systemFaults []fault
