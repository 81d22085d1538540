//go:build !unix

package nemesis

// systemFaults are those that this system has besides: none.
var systemFaults []fault

// shutDown kills a replica: this system has no signal that asks a process to stop.
func (c *Cluster) shutDown(i int) error { return c.Kill(i) }
