package main

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/kv"
)

// do sends one command. A reply with a status other than success is an error.
func (p *program) do(cmd *cobra.Command, c *kv.Command, ttl time.Duration) (client.Reply, error) {
	ctx, cancel := p.withTimeout(cmd)
	defer cancel()
	r, err := p.client.DoFor(ctx, c, ttl)
	if err != nil {
		return r, err
	}
	return r, r.Err()
}

func (p *program) get() *cobra.Command {
	return &cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of a key, without a trailing newline",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := p.do(cmd, &kv.Command{Op: kv.OpGet, Key: []byte(args[0])}, 0)
			if err != nil {
				return err
			}
			value := r.Value
			if p.json {
				one := item{Key: kv.Text(args[0]), Value: (*kv.Text)(&value), Version: r.Version}
				if r.Deadline > 0 {
					ms := r.Lives.Milliseconds()
					one.TTL = &ms
				}
				return p.print(one, "")
			}
			if p.inShell {
				value = append(value, '\n')
			}
			_, err = p.out.Write(value)
			return err
		},
	}
}

type item struct {
	Key     kv.Text  `json:"key"`
	Value   *kv.Text `json:"value,omitempty"`
	Version uint64   `json:"version"`
	TTL     *int64   `json:"ttl_ms,omitempty"` // remaining time to live; set only by get
}

var errShellInput = cli.Usage(errors.New("in a shell, - would read the commands that follow"))

// input reads standard input, up to one byte beyond limit, so that an input that is too large is refused later.
func (p *program) input(limit int64) ([]byte, error) {
	if p.inShell {
		return nil, errShellInput
	}
	return io.ReadAll(io.LimitReader(p.in, limit+1))
}

type written struct {
	Version uint64 `json:"version"`
}

func (p *program) put() *cobra.Command {
	var version uint64
	var ttl time.Duration
	cmd := &cobra.Command{
		Use:   "put KEY VALUE",
		Short: "Set a key; a VALUE of - reads standard input",
		Example: `  kvctl put ship Fram
  kvctl put ship Gjoa --if-version 1
  kvctl put watch Amundsen --ttl 4h
  kvctl put file - < file`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			value := []byte(args[1])
			if args[1] == "-" {
				var err error
				if value, err = p.input(kv.ValueBytesMax); err != nil {
					return err
				}
			}
			if cmd.Flags().Changed("ttl") && ttl <= 0 {
				return cli.Usage(fmt.Errorf("--ttl %s: must be positive", ttl))
			}
			c := kv.Command{Op: kv.OpPut, Key: []byte(args[0]), Value: value}
			if cmd.Flags().Changed("if-version") {
				c.Op, c.Version = kv.OpCompareAndSet, version
			}
			r, err := p.do(cmd, &c, ttl)
			if err != nil {
				return err
			}
			return p.print(written{r.Version}, fmt.Sprintf("version %d", r.Version))
		},
	}
	cmd.Flags().Uint64Var(&version, "if-version", 0,
		"write only if the key has this `version`; 0 means only if it does not exist")
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "expire the key after this `duration`, such as 30s")
	return cmd
}

func (p *program) delete() *cobra.Command {
	var prefix, all bool
	cmd := &cobra.Command{
		Use:   "del KEY",
		Short: "Delete a key, or all keys with a prefix",
		Long: `del deletes a key. With --prefix, it atomically deletes every key that begins with KEY,
and prints their number, which may be 0.`,
		Example: `  kvctl del ship
  kvctl del --prefix crew/
  kvctl del --prefix --all ""   # every key`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx, cancel := p.withTimeout(cmd)
			defer cancel()
			switch everything := prefix && args[0] == ""; {
			case everything && !all: // an unset shell variable must not empty the store
				return cli.Usage(errors.New("the empty prefix matches every key; add --all to delete them"))
			case all && !everything:
				return cli.Usage(errors.New(`--all only confirms the empty prefix: kvctl del --prefix --all ""`))
			case prefix:
				return p.deletePrefix(cmd, []byte(args[0]))
			}
			if err := p.client.Delete(ctx, args[0]); err != nil {
				return err
			}
			return p.print(struct{}{}, "deleted")
		},
	}
	cmd.Flags().BoolVar(&prefix, "prefix", false, "delete all keys that begin with KEY")
	cmd.Flags().BoolVar(&all, "all", false, "allow the empty prefix, which deletes every key")
	return cmd
}

func (p *program) deletePrefix(cmd *cobra.Command, prefix []byte) error {
	r, err := p.do(cmd, &kv.Command{Op: kv.OpDeleteRange, Key: prefix, End: kv.PrefixEnd(prefix)}, 0)
	if err != nil {
		return err
	}
	return p.print(map[string]uint64{"count": r.Count, "version": r.Version}, fmt.Sprintf("deleted %d", r.Count))
}

func (p *program) increment() *cobra.Command {
	return &cobra.Command{
		Use:     "incr KEY [N]",
		Short:   "Add N (default 1) to the integer in a key, and print the sum",
		Example: "  kvctl incr voyages\n  kvctl incr voyages -- -2",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			n := int64(1)
			if len(args) == 2 {
				var err error
				if n, err = strconv.ParseInt(args[1], 10, 64); err != nil {
					return cli.Usage(fmt.Errorf("%q is not a number", args[1]))
				}
			}
			ctx, cancel := p.withTimeout(cmd)
			defer cancel()
			sum, err := p.client.Increment(ctx, args[0], n)
			if err != nil {
				return err
			}
			return p.print(map[string]int64{"number": sum}, strconv.FormatInt(sum, 10))
		},
	}
}

func (p *program) txn() *cobra.Command {
	return &cobra.Command{
		Use:   "txn JSON",
		Short: "Run a transaction: conditions, reads and writes on several keys",
		Long: `txn runs an atomic transaction: if all conditions in "if" hold, it reads the keys in
"read" and applies the writes in "write". A JSON of - reads standard input.

A condition has a key and one of version, value and exists. A write has a key and one
of put, append, increment and delete. Reads return the values from before the writes.`,
		Example: `  kvctl txn '{"if": [{"key": "ship", "value": "Fram"}], "write": [{"key": "ship", "put": "Gjoa"}]}'
  kvctl txn '{"read": ["a", "b"], "write": [{"key": "a", "increment": -5}, {"key": "b", "increment": 5}]}'`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text := []byte(args[0])
			if args[0] == "-" {
				var err error
				if text, err = p.input(8 * kv.CommandBytesMax); err != nil {
					return err
				}
			}
			c, err := kv.ParseTransaction(text, func(string) (uint64, error) {
				return 0, errors.New("kvctl txn does not support ttl; send such a transaction to POST /v1/txn")
			})
			if err != nil {
				return cli.Usage(err)
			}
			r, err := p.do(cmd, c, 0)
			if err != nil {
				return err
			}
			for _, i := range r.Items {
				one, text := item{Key: kv.Text(i.Key), Version: i.Version}, strconv.Quote(string(i.Key))+": none"
				if i.Version > 0 {
					one.Value, text = (*kv.Text)(&i.Value), fmt.Sprintf("%q = %q", i.Key, i.Value)
				}
				if err := p.print(one, text); err != nil {
					return err
				}
			}
			return p.print(written{r.Version}, fmt.Sprintf("version %d", r.Version))
		},
	}
}

func (p *program) scan() *cobra.Command {
	keys := false
	cmd := &cobra.Command{
		Use:   "scan [PREFIX]",
		Short: "List keys in order, with their values",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c := kv.Command{Op: kv.OpScan}
			if len(args) == 1 {
				c.Key, c.End = []byte(args[0]), kv.PrefixEnd([]byte(args[0]))
			}
			for {
				r, err := p.do(cmd, &c, 0)
				if err != nil {
					return err
				}
				for _, i := range r.Items {
					one, text := item{Key: kv.Text(i.Key), Version: i.Version}, strconv.Quote(string(i.Key))
					if !keys {
						one.Value = (*kv.Text)(&i.Value)
						text += " = " + strconv.Quote(string(i.Value))
					}
					if err := p.print(one, text); err != nil {
						return err
					}
				}
				if !r.More {
					return nil
				}
				c.Key = kv.NextKey(r.Items[len(r.Items)-1].Key)
			}
		},
	}
	cmd.Flags().BoolVar(&keys, "keys", false, "print only the keys")
	return cmd
}
