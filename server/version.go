package server

// Version holds the cluster version and the identity of the cluster's data, as of a replica's last applied entry. The
// cluster version gates new features during rolling upgrades; see [replica.Versioned]. For a state machine that does
// not implement that interface, both versions are 1.
type Version struct {
	// Cluster is the version in effect, and Supported the highest one that this replica's state machine supports.
	Cluster, Supported uint32
	// History is a random ID that tells clusters apart even if they were given the same ClusterID; Restore assigns a
	// new one. Epoch grows with each Restore or Rescue. Each is zero if unknown.
	History, Epoch uint64
	// Revision is to package service what Cluster is to its user: it rises once all members have the same library.
	Revision uint32
}

// Version returns the [Version] as of this replica's last applied entry, without blocking. Call [Server.Barrier] first
// to get the cluster's current one.
func (s *Server) Version() Version { return *s.versions.current() }
