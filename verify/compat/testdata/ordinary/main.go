// Ordinary runs ordinary types and edits through package service, and prints one line for each. It uses only the API of
// v0.2.0, so that TestOrdinaryTypes can build it against every release.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/service"
)

// A service does not start in the host's time zone, unless that is UTC.
func init() { time.Local = time.FixedZone("UTC", 0) }

type row struct {
	name string
	try  func(*replica) string
}

func main() {
	for _, row := range rows {
		r := &replica{dir: must(os.MkdirTemp("", "ordinary")), stop: func() {}}
		fmt.Printf("%s\t%s\n", row.name, row.try(r))
		r.stop()
		must(0, os.RemoveAll(r.dir))
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// replica is a cluster of one.
type replica struct {
	dir, peers, web, redis string
	stop                   func()
}

type program func(context.Context, []string, io.Writer, io.Writer) int

// freeAddresses returns different addresses.
func freeAddresses() (addresses [3]string) {
	for i := range addresses {
		l := must(net.Listen("tcp", "127.0.0.1:0"))
		defer l.Close()
		addresses[i] = l.Addr().String()
	}
	return addresses
}

// start replaces the running build, and reports whether the new one answers the query "get".
func (r *replica) start(run program) bool {
	r.stop()
	if r.web == "" {
		free := freeAddresses()
		r.peers, r.web, r.redis = free[0], free[1], free[2]
	}

	ctx, cancel := context.WithCancel(context.Background())
	running, exit := context.WithCancel(context.Background())
	go func() {
		defer exit()
		run(ctx, []string{"start", "--id=1", "--dir=" + r.dir + "/data", "--member=1=" + r.peers + "," + r.web,
			"--listen-redis=" + r.redis}, io.Discard, io.Discard)
	}()
	r.stop = func() { cancel(); <-running.Done() }

	for ; running.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if status, _ := r.post("/v1/call/get", ""); status == http.StatusOK || status == http.StatusUnprocessableEntity {
			return true
		}
	}
	return false
}

func (r *replica) post(path, body string) (status int, text string) {
	q := must(http.NewRequest(http.MethodPost, "http://"+r.web+path, strings.NewReader(body)))
	q.Close = true
	response, err := http.DefaultClient.Do(q)
	if err != nil {
		return 0, ""
	}
	defer response.Body.Close()
	b, _ := io.ReadAll(response.Body) // a replica that exits may cut it off
	return response.StatusCode, strings.TrimSpace(string(b))
}

// get returns the answer of the query "get".
func (r *replica) get() string {
	status, text := r.post("/v1/call/get", "")
	if status != http.StatusOK {
		return "fails"
	}
	return text
}

func call[A, R any](r *replica, op service.Op[A, R], argument A) (R, error) {
	c := must(service.NewClient(client.Config{Addresses: []string{r.web}}))
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return op.Call(ctx, c, argument)
}

const refusesToStart = "does not start"

// show prints a value without its marshaller.
func show(v any) string { return fmt.Sprint(v) }

// logging returns a service whose state is the text of its last argument.
func logging[T any](version uint32) (*service.Service[string], service.Op[struct{ V T }, T]) {
	s := &service.Service[string]{Name: "ordinary", Version: version}
	service.Query(s, "get", func(last *string, _ struct{}) (string, error) { return *last, nil })
	return s, service.Command(s, "put", func(last *string, _ service.Entry, a struct{ V T }) (T, error) {
		*last = show(a.V)
		return a.V, nil
	})
}

// argument sends a value with the Go client, gets it back as the result, and replays the log.
func argument[T any](name string, v T) row {
	return row{"argument: " + name, func(r *replica) string {
		s, put := logging[T](1)
		if !r.start(s.Run) {
			return refusesToStart
		}
		back, err := call(r, put, struct{ V T }{v})
		if err != nil {
			return "call refused"
		}
		if !r.start(s.Run) {
			return "does not restart"
		}

		var stored string
		must(0, json.Unmarshal([]byte(r.get()), &stored))
		if stored == show(v) && show(back) == show(v) {
			return "intact"
		}
		return fmt.Sprintf("stores %s, returns %s", stored, show(back))
	}}
}

// result shows what a client in another language receives.
func result[T any](name string, v T) row {
	return row{"result: " + name, func(r *replica) string {
		s := &service.Service[string]{Name: "ordinary"}
		service.Query(s, "get", func(*string, struct{}) (T, error) { return v, nil })
		if !r.start(s.Run) {
			return refusesToStart
		}
		return r.get()
	}}
}

// reply shows what a Redis client receives from a RedisFunc.
func reply(name string, v any) row {
	return row{"Redis reply: " + name, func(r *replica) string {
		s, _ := logging[int](1)
		s.Setup = func(r *service.Replica) error {
			r.HandleRedis("reply", func(context.Context, []string) (any, error) { return v, nil })
			return nil
		}
		r.start(s.Run)
		conn := must(net.Dial("tcp", r.redis))
		defer conn.Close()
		must(io.WriteString(conn, "REPLY\r\nQUIT\r\n"))
		text := string(must(io.ReadAll(bufio.NewReader(conn))))
		return strings.Join(strings.Fields(strings.TrimSuffix(text, "+OK\r\n")), " ")
	}}
}

// matching shows whether errors.Is finds errTaken in an error at the client.
func matching(name string, err error) row {
	return row{"error: " + name, func(r *replica) string {
		s, _ := logging[int](1)
		fail := service.Command(s, "fail", func(*string, service.Entry, int) (int, error) { return 0, err })
		r.start(s.Run)
		_, err := call(r, fail, 0)
		return fmt.Sprint("matches: ", errors.Is(err, errTaken))
	}}
}

func keeping[T any](version uint32, v T) program {
	s := &service.Service[[]T]{Name: "ordinary", Version: version}
	service.Query(s, "get", func(all *[]T, _ struct{}) (string, error) { return show(*all), nil })
	service.Command(s, "put", func(all *[]T, _ service.Entry, _ struct{}) (int, error) {
		*all = append(*all, v)
		return 0, nil
	})
	return s.Run
}

// state saves a value in a snapshot, and restores it with a build that has the type Next.
func state[Next, T any](name string, v T) row {
	return row{"state: " + name, func(r *replica) string {
		if !r.start(keeping(1, v)) {
			return refusesToStart
		}
		r.post("/v1/call/put", "")
		if status, _ := r.post("/v1/snapshot", ""); status != http.StatusOK {
			return "no snapshot"
		}
		return r.compare(keeping(1, *new(Next)))
	}}
}

// edit logs an argument as an Old, and replays it as a Next.
func edit[Old, Next any](name, value string) row {
	return row{"edit: " + name, func(r *replica) string {
		old, _ := logging[Old](1)
		next, _ := logging[Next](2)
		r.start(old.Run)
		if status, _ := r.post("/v1/call/put", `{"V":`+value+`}`); status != http.StatusOK {
			return "call refused"
		}
		return r.compare(next.Run)
	}}
}

// compare says what the next build makes of the state.
func (r *replica) compare(next program) string {
	before := r.get()
	if !r.start(next) {
		return "build refused"
	}
	if after := r.get(); after != before {
		return before + " becomes " + after
	}
	return "intact"
}
