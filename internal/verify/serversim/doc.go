// Package serversim runs the production server, with all its goroutines, in a testing/synctest bubble. Only the
// network (package streams) and the machines (package hardware) are simulated.
//
// A seed determines a [Plan]: the settings, and a schedule of faults and operator procedures. [Run] executes the plan
// with a [Workload], which supplies the service, its clients and their checks. Package kvload is the key-value store's.
//
// With the ordinary Go runtime, a seed fixes the plan but not the order of goroutines. Package toolchain builds against
// a patched runtime, with which a run repeats exactly, provided that it has a process to itself; see [Exact].
package serversim
