// Package service runs your state as a replicated service. You write a Go type, and commands and queries on it. The
// package adds exactly-once commands, a typed client, snapshots, and a program with the flags, TLS, membership changes,
// backups, metrics and status page of kvd, which kvctl administers.
//
//	var counter = &service.Service[Counter]{Name: "counter"}
//	var Add = service.Command(counter, "add", (*Counter).Add)
//
//	func main() { counter.Main() }
//
// docs/services.md is the manual, package jobqueue is an example, and package servicetest simulates a service.
package service
