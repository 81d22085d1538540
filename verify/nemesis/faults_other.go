//go:build !unix

package nemesis

// systemFaults is empty on this operating system.
var systemFaults []fault

// shutDown kills a replica: this system has no signal that asks a process to stop.
func (c *Cluster) shutDown(i int) error { return c.Kill(i) }
