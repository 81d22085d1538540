// Package simdisk implements the default disk of a simulated replica: the real write-ahead log on an in-memory file
// system. It also decides which states a disk may be in after a power loss ([Survivors]), and how much I/O the log may
// spend on its writes ([IOBudget]).
package simdisk
