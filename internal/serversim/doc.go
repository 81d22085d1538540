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

// To add a fault or a procedure
//
// It is one row and one function; throttle is a short one to copy.
//
//  1. Add the row to plan/table.go, with its weights and forms. If it cannot work with groups, say why.
//  2. Write a method of Step, and name it in actions.go. s.Is tests which form of the step was chosen, and s.last keeps a
//     fault in effect for the step's duration. Reach servers through s.replica() and s.set, so that the step also works on
//     groups. A step that needs groups belongs in operations in verify/server/groups/fleet.go.
//  3. Run go test ./internal/serversim/plan -update, which rewrites plan/README.md, and make server-hunt.
//
// Safety checks run in every plan, and a step must not excuse their failure. If another check cannot hold under the new
// fault, leave those plans out in plan/scope.go. If the fault can halt a replica or damage its data, let the simulated device
// record it; README.md says how, under Causes.
//
// If plans should lower a new capacity, threshold or period of the server, name it in plan/limits.go.
