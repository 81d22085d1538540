// Package serversim runs the production server, with all its goroutines, on package engine. It adds simulated disks
// (package hardware), an operator, the faults that need to know the server, and the server's properties.
//
// A seed determines a [plan.Plan]: the settings, and a schedule of faults and operator procedures. [Run] executes the plan
// with a [Workload], which supplies the service, its clients and their checks. Package kvload is the key-value store's.
//
// The files step_*.go have the faults and procedures of a plan, each with what it expects of the cluster. The files
// check_*.go have the properties that hold whatever the steps are. The others are the world in which both run.
// README.md describes the plans and the properties.
package serversim
