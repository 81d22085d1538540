// Package progsim runs unchanged Go programs on simulated machines, with faults, from a seed.
//
// The programs use goroutines, files, packages net and net/http, TLS, signals, time and crypto/rand as they are. Time, TCP
// and UDP are simulated, and all other sockets are refused. Each seed draws its own mix of partitions, delays, stalls,
// resets, kills, restarts, freezes, slow syncs and pauses of single goroutines, and repeats exactly. [World.With] adds
// power loss, disk errors and wrong clocks.
//
// Machines share package variables, except for the singletons of the standard library. cgo, child processes and
// goroutines started in init are outside the simulation.
//
// A test calls [Run], and go test runs it. [CheckStore] is a ready check for key-value stores. "simrun program" hunts,
// replays and shrinks; see docs/testing/simulating-programs.md.
//
// # Connections and time
//
// These rules hold without any fault. As on Linux, a close or a kill resets a connection that has unread data, or after
// SetLinger(0). A listener that closes resets the connections that it has not accepted, and data that reaches a closed
// connection causes a reset too. The peer can still read what had been sent, but may lose the rest of a large reply:
// only 14,600 bytes in flight, and at most 64 KiB in all, are sure to arrive.
//
// Simulated time advances while all goroutines are blocked. A poll takes 100 ns, as on a real machine, so that a loop
// that waits by polling lets time pass. Polls are readings of the clock or of a timer, channel operations that move no
// value, sleeps, TryLock and a context's Err. A goroutine pays for 10,000 of them at once, with a sleep of at most
// 1 ms.
//
// # The disk model
//
// The model covers what a machine changes within dir, the directory that its main function receives, through package
// os, system calls or shared mappings. A kill can happen between any two such calls. It preserves all changes, synced
// or not, and releases the process's file descriptors and locks. A power loss leaves one of these states:
//
//   - Directory entries: The creations, links, renames and removals up to some point in their order survive, and the
//     later ones are lost. Each operation is atomic. It is durable after a sync of the directory, or of the file that
//     the entry refers to. Either sync also makes all earlier directory operations durable.
//   - Data and size: Each file keeps all of its unsynced changes, none of them, or those up to some point.
//     Alternatively, the file is torn: each 512-byte sector independently holds one of its earlier contents. Beyond the
//     old end of the file, the earlier content is zeros. Changes are durable after fsync, fdatasync, msync, sync, or a
//     write with O_SYNC or O_DSYNC.
//   - Modes, owners and times are durable at once.
//
// Directory operations become durable in order, as in the journals of ext4 and XFS. [World.With] with "posix" turns on
// "power-loss" with only what POSIX promises: an operation is durable after a sync of its own directory, or of either
// directory of a rename. Unsynced operations on different names survive in any combination, and a directory whose
// creation is lost takes its files with it.
//
// Synced bytes are never damaged, and reads never fail. msync and a synchronous write make the whole file durable, so
// the simulator misses a program that syncs the wrong range. A machine's oldest changes also become durable without a
// sync when the machine reaches one of three limits: 64 MiB of undo data in the simulator, 512 dirty files, or 4,096
// unsynced directory operations.
//
// A failed sync loses the file's unsynced writes, even if a retry succeeds. If the file has other open descriptors, the
// next sync on each of them fails too. The seed decides how long the lost data stays readable: not at all, until some
// later restart, or until a power loss. Writing to a page again lets the next sync store all of it. To read what the
// disk holds, first call posix_fadvise with POSIX_FADV_DONTNEED, or open the file with O_DIRECT.
//
// A full disk refuses new names and new 4 KiB blocks. A write into a hole can therefore fail, and one into space that
// was written or reserved with fallocate cannot. A store through a mapping never runs out of space.
//
// With "power-loss" or "disk-error", dir is a file system of its own. A rename or link between it and any other place,
// such as os.TempDir, fails with EXDEV ("invalid cross-device link"). If your program renames its whole data directory,
// give it a subdirectory of dir.
package progsim
