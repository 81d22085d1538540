package planted

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/simtest"
)

// queue is a job queue with seaworthy's own interface. A worker that claims a job has it for leaseTicks.
type queue struct {
	Next  int
	Jobs  []job
	stats string // a cache
}

type job struct {
	ID     int
	Worker string
	Until  uint64
	Token  uint32
}

const leaseTicks = 200

func (q *queue) Apply(index, now uint64, command, reply []byte) []byte {
	var verb, worker string
	var id int
	_, _ = fmt.Sscan(string(command), &verb, &worker, &id) // Only ack has three words.
	if verb != "ack" || bug != "queue-stale-cache" {
		q.stats = ""
	}
	switch verb {
	case "put":
		q.Next++
		q.Jobs = append(q.Jobs, job{ID: q.Next})
		return fmt.Append(reply, "job ", q.Next)
	case "claim":
		i := slices.IndexFunc(q.Jobs, func(j job) bool { return j.Until <= now })
		if i < 0 {
			return append(reply, "empty"...)
		}
		j := &q.Jobs[i]
		j.Worker, j.Until, j.Token = worker, now+leaseTicks, j.Token+1
		if bug == "queue-random" {
			j.Token = rand.Uint32()
		}
		return fmt.Append(reply, "job ", j.ID)
	}
	i := slices.IndexFunc(q.Jobs, func(j job) bool { return j.ID == id })
	if i < 0 || q.Jobs[i].Worker == "" || (q.Jobs[i].Worker != worker && bug != "queue-any-worker") {
		return append(reply, "lost"...)
	}
	q.Jobs = slices.Delete(q.Jobs, i, i+1)
	return append(reply, "done"...)
}

func (q *queue) Query(query, reply []byte) []byte {
	if string(query) == "peek" {
		if len(q.Jobs) == 0 {
			return append(reply, "empty"...)
		}
		reply = fmt.Append(reply, "job ", q.Jobs[0].ID)
		if bug == "queue-peek-rotates" {
			q.Jobs = append(q.Jobs[1:], q.Jobs[0])
		}
		return reply
	}
	if q.stats == "" {
		q.stats = fmt.Sprint(len(q.Jobs), " open")
	}
	return append(reply, q.stats...)
}

type queueSnapshot queue

func (q *queue) Snapshot() io.WriterTo {
	if bug == "queue-shared-slice" {
		return &queueSnapshot{Next: q.Next, Jobs: q.Jobs}
	}
	return &queueSnapshot{Next: q.Next, Jobs: slices.Clone(q.Jobs)}
}

func (s *queueSnapshot) WriteTo(w io.Writer) (int64, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return 0, err
	}
	n, err := w.Write(text)
	return int64(n), err
}

func (q *queue) Restore(r io.Reader) error {
	*q = queue{}
	err := json.NewDecoder(r).Decode(q)
	if bug == "queue-next-from-jobs" {
		q.Next = 0
		for _, j := range q.Jobs {
			q.Next = max(q.Next, j.ID)
		}
	}
	return err
}

// queueModel specifies who may acknowledge a job. It follows the replies to learn who holds which.
type queueModel struct{}

func (queueModel) Init() any { return "" }

func (queueModel) Step(state any, input, output []byte) (any, bool, error) {
	holders := strings.Fields(state.(string)) // as in 1:w0
	var verb, worker, id string
	_, _ = fmt.Sscan(string(input), &verb, &worker, &id)
	ok := true
	if claimed, found := strings.CutPrefix(string(output), "job "); found && verb == "claim" {
		holders = slices.DeleteFunc(holders, func(h string) bool { return strings.HasPrefix(h, claimed+":") })
		holders = append(holders, claimed+":"+worker)
	} else if i := slices.Index(holders, id+":"+worker); verb == "ack" && i >= 0 {
		holders, ok = slices.Delete(holders, i, i+1), string(output) == "done"
	} else if verb == "ack" {
		ok = string(output) == "lost"
	}
	return strings.Join(holders, " "), ok, nil
}

func TestQueue(t *testing.T) {
	spec := simtest.Spec[*queue]{
		New: func() *queue { return &queue{} },
		Command: func(r *rand.Rand) []byte {
			return []byte([]string{"put", fmt.Sprint("claim w", r.IntN(3)),
				fmt.Sprint("ack w", r.IntN(3), " ", 1+r.IntN(12))}[r.IntN(3)])
		},
		Query:  func(r *rand.Rand) []byte { return []byte([]string{"stats", "peek"}[r.IntN(2)]) },
		Ignore: []string{"stats"},
	}
	if bug == "" || bug == "queue-any-worker" {
		spec.Model = queueModel{}
	}
	simtest.Machine(t, spec)
}
