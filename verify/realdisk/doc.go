// Package realdisk tests real processes on ext4 and XFS, over a block device that has bad sectors, runs out of
// space and loses power. It checks what the simulated disks assume about Linux. The README has the commands and the
// expected results.
//
// The package has only tests. It is a module of its own, because the device needs a FUSE library.
package realdisk
