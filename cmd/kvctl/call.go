package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/openapi"
	"github.com/seaworthy-raft/seaworthy/service"
)

func (p *program) serviceCall() *cobra.Command {
	c := &caller{program: p}
	cmd := &cobra.Command{
		Use:   "call [NAME [ARGUMENT]]",
		Short: "List or call the commands, queries and streams of a service",
		Long: `call works with a program that is built on package service. Without a NAME, it lists the
service's commands, queries, streams and errors; --json prints its OpenAPI document.

With a NAME, it calls that command or query, and prints the result. A command takes
effect at most once, however often it is retried. ARGUMENT is JSON, but a string needs
no quotes. Without it the argument is the zero value, and - reads standard input.
With --json, an error of the service is also printed, with its reason and fields.

Exit codes:
  2  the argument is invalid
  3  the service has no such command, query or stream
  4  the cluster is unavailable; the call had no effect
  5  the service has rejected the call
  6  the outcome of the command is unknown`,
		Example: `  kvctl call
  kvctl call pay '{"from":"mint","to":"ada","amount":5}'
  kvctl call balance ada
  kvctl call balance ada --watch
  kvctl call --stream payments --from 1042
  kvctl call --json > openapi.json`,
		Args: cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case c.stream && (len(args) != 1 || c.watch), c.watch && len(args) == 0, c.from != 0 && !c.stream:
				return cli.Usage(errors.New("want --watch QUERY [ARGUMENT], or --stream NAME [--from INDEX]"))
			case len(args) > 0 && !operationName.MatchString(args[0]):
				return cli.Usage(fmt.Errorf("%.64q is not a name; 'kvctl call' lists them", args[0]))
			}
			return c.run(cmd, args)
		},
	}
	cmd.Flags().BoolVar(&c.watch, "watch", false, "print a query's answer whenever it changes, until Ctrl-C")
	cmd.Flags().BoolVar(&c.stream, "stream", false, "print the log index and the events of the stream NAME, until Ctrl-C")
	cmd.Flags().Uint64Var(&c.from, "from", 0, "start the stream at this log `index`; 0 means now")
	return cmd
}

var operationName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)

// argumentBytesMax is the limit of package service.
const argumentBytesMax = 1 << 20

// callError is an error of call that has an exit code of its own.
type callError struct {
	error
	code int
}

// A caller is one run of call. It defines a service with the one operation that it needs, and leaves sessions and
// failover to the client of package service.
type caller struct {
	*program
	watch, stream bool
	from          uint64

	document openapi.Document
	remote   service.Service[struct{}]
	client   *service.Client
	binary   bool // the service has its own codec
}

// verbatim is a service.Codec for arguments and results that are encoded already.
type verbatim struct{}

func (verbatim) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

func (verbatim) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = data
	return nil
}

func (c *caller) run(cmd *cobra.Command, args []string) error {
	ctx, cancel := c.withTimeout(cmd)
	defer cancel()
	text, err := c.program.client.Call(ctx, http.MethodGet, openapi.Path, nil)
	if refused, _ := errors.AsType[*client.Error](err); refused != nil && refused.Status == http.StatusNotFound {
		return errors.New("this cluster is not built on package service, so it has nothing to call; check --at")
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &c.document); err != nil {
		return fmt.Errorf("the description of the service cannot be read: %w", err)
	}

	if len(args) == 0 && c.json {
		_, err := c.out.Write(text)
		return err
	} else if len(args) == 0 {
		return c.list()
	}
	c.client, err = service.NewClient(c.config)
	if err != nil {
		return err
	}
	defer c.client.Close()
	c.remote.Codec = (verbatim{})
	if c.stream {
		err = c.follow(cmd.Context(), args[0])
	} else {
		err = c.operate(cmd, args[0], args[1:])
	}
	if (c.watch || c.stream) && cmd.Context().Err() != nil {
		return nil
	}
	return c.classify(err)
}

// harmless keeps a server's text from controlling the terminal.
func harmless(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

func (c *caller) list() error {
	const depth = 3
	d := &c.document
	shape := func(s *openapi.Schema) string {
		if s == nil {
			return "bytes"
		}
		return d.Shape(s, depth)
	}
	lines := map[string][]string{}
	for _, at := range slices.Sorted(maps.Keys(d.Paths)) {
		for _, o := range d.Paths[at] {
			if o == nil || len(o.Tags) == 0 {
				continue
			}
			result := o.Responses["200"]
			text := shape(o.Request.JSON()) + " -> " + shape(result.JSON())
			if o.Event != nil {
				text = shape(o.Event)
			}
			if o.Since > 1 {
				text += fmt.Sprintf("  (since version %d)", o.Since)
			}
			lines[o.Tags[0]] = append(lines[o.Tags[0]], path.Base(at)+"\t"+text)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(d.Errors)) {
		lines["error"] = append(lines["error"], reason+"\t"+shape(d.Errors[reason]))
	}
	w := tabwriter.NewWriter(c.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, harmless(d.Info.Title+", version "+d.Info.Version))
	for _, kind := range []string{openapi.Command, openapi.Query, openapi.Stream, "error"} {
		for _, line := range lines[kind] {
			fmt.Fprintf(w, "%s\t%s\n", kind, harmless(line))
		}
	}
	return w.Flush()
}

// operate calls a command or a query. During an upgrade, the description may lack one that another replica has. It is
// then sent with a session, which suits both kinds.
func (c *caller) operate(cmd *cobra.Command, name string, args []string) (err error) {
	o := c.document.Paths["/v1/call/"+name]["post"]
	c.binary = o != nil && o.Request.JSON() == nil
	argument := []byte(strings.Join(args, ""))
	if string(argument) == "-" {
		if argument, err = c.input(argumentBytesMax); err != nil {
			return err
		}
	} else if len(args) > 0 && o != nil && c.document.Resolve(o.Request.JSON()).Type == "string" &&
		!(strings.HasPrefix(args[0], `"`) && json.Valid(argument)) {
		if !utf8.Valid(argument) {
			return cli.Usage(errors.New("the argument is not valid UTF-8"))
		}
		argument, _ = json.Marshal(args[0]) // A string always has an encoding.
	}
	var op service.Op[[]byte, []byte]
	if (o != nil && slices.Contains(o.Tags, openapi.Query)) || (o == nil && c.watch) {
		op = service.Query[struct{}, []byte, []byte](&c.remote, name, nil)
	} else {
		op = service.Command[struct{}, []byte, []byte](&c.remote, name, nil)
		if c.watch {
			return cli.Usage(fmt.Errorf("%s is a command, and only a query can be watched", name))
		}
	}
	for last := (service.Update[[]byte]{}); c.watch; {
		if last, err = op.Wait(cmd.Context(), c.client, argument, last); err == nil {
			err = c.printResult(last.Value)
		} else if errors.As(err, new(*service.Rejection)) { // It is an answer too, which may change.
			c.printRejection(err)
			if !c.json {
				fmt.Fprintln(cmd.ErrOrStderr(), "rejected:", harmless(err.Error()))
			}
			err = nil
		}
		if err != nil {
			return err
		}
	}
	ctx, cancel := c.withTimeout(cmd)
	defer cancel()
	result, err := op.Call(ctx, c.client, argument)
	if err != nil {
		return err
	}
	return c.printResult(result)
}

func (c *caller) printResult(result []byte) error {
	if c.binary && !c.json {
		_, err := c.out.Write(result)
		return err
	} else if c.binary || !json.Valid(result) {
		return c.print(result, harmless(string(result)))
	}
	return c.print(json.RawMessage(result), string(bytes.TrimSpace(result)))
}

func (c *caller) follow(ctx context.Context, name string) error {
	type entry struct {
		Index  uint64            `json:"index"`
		Events []json.RawMessage `json:"events"`
	}
	for u, err := range service.Events[json.RawMessage](&c.remote, name).Watch(ctx, c.client, c.from) {
		var lines []string
		for _, event := range u.Value {
			lines = append(lines, fmt.Sprintf("%d %s", u.Index, event))
		}
		if err == nil {
			err = c.print(entry{u.Index, u.Value}, strings.Join(lines, "\n"))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// classify gives an error its exit code.
func (c *caller) classify(err error) error {
	refused, _ := errors.AsType[*client.Error](err)
	switch {
	case errors.As(err, new(*service.Rejection)):
		c.printRejection(err)
		return callError{errors.New(harmless(err.Error())), exitConflict}
	case refused == nil || errors.Is(err, service.ErrUnknown):
	case refused.Status == http.StatusNotFound:
		return callError{err, exitNotFound}
	case refused.Status == http.StatusBadRequest || refused.Status == http.StatusRequestEntityTooLarge:
		return cli.Usage(err)
	}
	return err
}

// printRejection prints a rejection with --json, as the replica has sent it.
func (c *caller) printRejection(err error) {
	if c.json {
		service.WriteError(bodyOnly{c.out}, err)
	}
}

// bodyOnly is an http.ResponseWriter that drops all but the body.
type bodyOnly struct{ io.Writer }

func (bodyOnly) Header() http.Header { return http.Header{} }
func (bodyOnly) WriteHeader(int)     {}
