//go:build unix && !linux

package nemesis

var linuxFaults []fault
