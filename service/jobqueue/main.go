// Command jobqueue is a replicated job queue, and the example of package service. Workers lease jobs, and a job whose
// lease expires goes to another worker. Try it with:
//
//	go run ./service/jobqueue dev
package main

import (
	"time"

	"github.com/seaworthy-raft/seaworthy/service"
)

// The time zone is part of the program, so that commands give the same results on every host.
func init() { time.Local = time.FixedZone("UTC", 0) }

var jobs = &service.Service[Queue]{Name: "jobqueue"}

// The operations of the queue.
var (
	Push   = service.Command(jobs, "push", (*Queue).push)
	Take   = service.Command(jobs, "take", (*Queue).take)
	Finish = service.Command(jobs, "finish", (*Queue).finish)
	Count  = service.Query(jobs, "count", (*Queue).count)
)

func main() { jobs.Main() }
