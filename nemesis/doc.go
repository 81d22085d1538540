// Package nemesis runs a cluster of real kvd processes, has faults happen to it, and judges what its clients were told.
//
//	processes.go  replicas as processes: started, killed, restarted, replaced
//	links.go      a proxy between them, which delays, corrupts and cuts
//	faults*.go    the faults; upgrade.go has rolling upgrades
//	clients.go    clients that write and read, and record every answer; redis.go has Redis clients
//	veterans.go   a writer and a watcher that outlive restores and recoveries
//	run.go        one fault after the other, while the clients work
//	era.go        the clients' work between two restores or recoveries
//	judge.go      whether a history is linearizable, and every write took effect once
//
// The simulator finds more, and faster; this is for what it cannot have: sockets, files, clocks and the scheduler.
package nemesis
