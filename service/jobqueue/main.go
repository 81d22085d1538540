// Command jobqueue is a replicated job queue, and the example of package service. Workers lease jobs, and a job whose
// lease expires goes to another worker. Try it with:
//
//	go run ./service/jobqueue dev
package main

import "github.com/seaworthy-raft/seaworthy/service"

var jobs = &service.Service[Queue]{Name: "jobqueue"}

// The operations of the queue.
var (
	Push   = service.Command(jobs, "push", (*Queue).push)
	Take   = service.Command(jobs, "take", (*Queue).take)
	Finish = service.Command(jobs, "finish", (*Queue).finish)
	Count  = service.Query(jobs, "count", (*Queue).count)
)

func main() { jobs.Main() }
