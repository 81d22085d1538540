package resp

// Port is a listener that can stay open while its server drains. A drain takes seconds, during which the replica cannot be
// restarted, and go-redis fails its callers once its only address has refused connections for half a second. Clients with several
// addresses do better with a closed port, so a server keeps it open only for go-redis.
type Port interface {
	// KeepOpen postpones the effect of Close until the drain has ended, or by AdmitTime. Later connections are refused,
	// which unlike a reset tells their clients that nothing was done.
	KeepOpen()
}
