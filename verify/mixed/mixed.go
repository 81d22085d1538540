// Package mixed simulates clusters whose machines run two builds of the library. Under the faults of package progsim,
// an operator upgrades and rolls back single machines and administers the cluster, as far as
// docs/operating/upgrading.md allows it.
//
// This package imports neither build. The command verify/cmd/linkreleases generates the tests that pass both to
// [Store], [Service] and [Groups]. See README.md.
//
// The operator and the machines share variables without locks, as package progsim permits.
package mixed

import (
	"context"
	"io"
)

// A Build has the programs and clients of one version of the library. Package programs implements all but Store.
type Build struct {
	// Name is the version, for the timeline.
	Name string

	Store, Service             Program
	StoreClient, ServiceClient func(addresses ...string) (Client, error)
	Host                       func(dir, address string) (Host, error)
}

// Builds are the two builds of a simulation.
type Builds struct{ Old, New *Build }

// A Program runs a command of kvd or of a service until ctx is done, and returns the exit code.
type Program func(ctx context.Context, args []string, stdout, stderr io.Writer) int

// A Client is a programs.StoreClient or a programs.ServiceClient.
type Client interface {
	Do(ctx context.Context, op, key, value string) (string, bool, error)
	Dump(ctx context.Context) (string, error)
}

// A Host is a programs.Host.
type Host interface {
	Create(ctx context.Context, group string, hosts ...string) error
	Move(ctx context.Context, group, from, to string) error
	Drain(ctx context.Context, from string, to ...string) error
	Remove(ctx context.Context, group string) error
	Restore(ctx context.Context, group string, backup io.Reader, hosts ...string) error
	Replace(ctx context.Context, group string, backup io.Reader, hosts ...string) error
	Placement(ctx context.Context, hosts ...string) (map[string][]string, error)
	Groups() []string
	Shutdown(ctx context.Context) error

	Cluster(group string) (uint64, error)
	Do(ctx context.Context, group string, cluster uint64, op, key, value string) (string, bool, error)
	Backup(ctx context.Context, group string, cluster uint64) ([]byte, error)
	Problems(ctx context.Context) map[string]string
}

// The properties that this package adds to those of package progsim.
const (
	// noExit means that every program starts on the data that the other build has left, and runs until it is stopped.
	noExit = "No Exit"
	// requestsUnderstood means that a client fails only at its deadline. It retries whatever a fault can cause, so an
	// earlier error comes from a request or a reply that the other build cannot handle.
	requestsUnderstood = "Requests Understood"
	// replicasStay means that a replica of a group stops only because of a call that names the group or drains the
	// host.
	replicasStay = "Replicas Stay"
	// pastStaysPast means that a group which has lost its name on the old build does not serve again on the new one,
	// unless an alarm has announced that.
	pastStaysPast = "Past Stays Past"
)
