// Package groups is the serversim.Deployment for plans with Groups: each machine runs a multiraft.Host. The faults, and
// the monitors of each replica, are those of package serversim. This package adds the hosts' clients, their operator, and
// a model of the groups.
//
// No procedure waits for another one. Three mechanisms judge whatever results from that:
//
//   - model.go follows each group's incarnations, and the data that they have lost.
//   - calls.go judges each administrative call when it returns.
//   - repair.go follows the manual until the hosts are healthy, and uses no remedy without a cause.
package groups
