package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/loopback"
	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

type deposit struct {
	To     string `json:"to"`
	Amount int    `json:"amount"`
}

type limitError struct {
	Limit int `json:"limit"`
}

func (e *limitError) Error() string { return fmt.Sprint("the limit is\x1b ", e.Limit) }

func startJars(t *testing.T) (at string) {
	type jars struct{ Sums map[string]int }
	s := &service.Service[jars]{Name: "jars", Errors: map[string]error{"over_limit": &limitError{}},
		New: func() *jars { return &jars{map[string]int{}} }}
	deposits := service.Events[deposit](s, "deposits")
	service.Command(s, "deposit", func(j *jars, e service.Entry, d deposit) (int, error) {
		if d.Amount > 9 {
			return 0, &limitError{9}
		}
		j.Sums[d.To] += d.Amount
		deposits.Emit(e, d)
		return j.Sums[d.To], nil
	})
	service.Query(s, "sum", func(j *jars, jar string) (int, error) { return j.Sums[jar], nil })
	_, addresses := servicetest.Start(t, s)
	return strings.Join(addresses, ",")
}

func TestCall(t *testing.T) {
	t.Parallel()
	at := startJars(t)
	dead, err := loopback.Free()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"", `^jars, version 1\ncommand +deposit +{amount: integer, to: string} -> integer\nquery +sum +string -> integer\n` +
			`stream +deposits +{amount: integer, to: string}\nerror +over_limit +{limit: integer}\n$`, 0},
		{"--json", `^{"openapi":"3.1.0".*}\n$`, 0},
		{`deposit {"to":"7","amount":5}`, "^5\n$", 0},
		{`sum 7`, "^5\n$", 0},
		{`sum "7" --json`, "^5\n$", 0},
		{`sum -`, "^0\n$", 0},
		{`deposit {"amount":10}`, "^kvctl: the limit is\ufffd 9\n$", exitConflict},
		{`deposit {"amount":10} --json`, `"reason":"over_limit","fields":{"limit":9}`, exitConflict},
		{`deposit {"sum":1}`, `unknown field "sum"`, exitUsage},
		{`deposit --watch`, "only a query", exitUsage},
		{`../status`, "not a name", exitUsage},
		{`--from 3`, "--stream NAME", exitUsage},
		{`steal`, "only deposit, sum", exitNotFound},
		{`--stream thefts`, "no stream", exitNotFound},
		{`sum --timeout 50ms --at ` + dead, "no answer", exitUnavailable},
	} {
		code, out := kvctl(t, append([]string{"--at", at, "--timeout=1m", "call"}, strings.Fields(c.line)...)...)
		if code != c.code || !regexp.MustCompile(c.want).MatchString(out) {
			t.Errorf("call %s: exit code %d, want %d and %q:\n%s", c.line, code, c.code, c.want, out)
		}
	}

	for i, c := range []struct{ line, before, after string }{
		{"sum 7 --watch", "^5$", "^6$"},
		{"--stream deposits --from 1 --json", `^{"index":\d+,"events":\[{"to":"7","amount":5}\]}$`, `"amount":1}`},
	} {
		ctx, stop := context.WithCancel(t.Context())
		r, w := io.Pipe()
		go func() {
			code := run(ctx, append([]string{"--at", at, "--timeout=1m", "call"}, strings.Fields(c.line)...), nil, w, w)
			fmt.Fprintln(w, "exit code", code)
		}()
		lines := bufio.NewScanner(r)
		next := func(want string) {
			if !lines.Scan() || !regexp.MustCompile(want).MatchString(lines.Text()) {
				t.Fatalf("call %s: %q, want %q", c.line, lines.Text(), want)
			}
		}
		next(c.before)
		if i == 0 {
			kvctl(t, "--at", at, "--timeout=1m", "call", "deposit", `{"to":"7","amount":1}`)
		}
		next(c.after)
		stop()
		next("exit code 0")
	}
}
