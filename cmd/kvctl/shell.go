package main

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/seaworthy-raft/seaworthy/internal/cli"
	"github.com/seaworthy-raft/seaworthy/internal/input/textfile"
)

func (p *program) shell() *cobra.Command {
	return &cobra.Command{
		Use:   "shell",
		Short: "Run commands from standard input",
		Long: `shell runs kvctl commands, one per line, such as "put ship Fram". Put double quotes
around an argument that contains spaces. The shell continues after an error, and stops
at the end of the input or at "exit". Its exit code is that of the last error.`,
		Example: `  kvctl shell
  printf 'put a 1\nincr a\nget a\n' | kvctl shell`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (last error) {
			prompt, in := "", textfile.NewReader(p.in)
			if isTerminal(p.in) {
				// The decoder waits for three bytes, so it would hold back a short first line.
				prompt, in = "kvctl> ", p.in
			}
			p.inShell = true
			lines := bufio.NewReader(in)
			for cmd.Context().Err() == nil {
				fmt.Fprint(cmd.ErrOrStderr(), prompt)
				line, end := lines.ReadString('\n')
				args, err := words(line)
				if err == nil && len(args) == 1 && args[0] == "exit" {
					break
				}
				if err == nil && len(args) > 0 {
					err = p.line(cmd, args)
				}
				if err != nil {
					last = shownError{err}
					fmt.Fprintln(cmd.ErrOrStderr(), explain(err))
				}
				if end != nil {
					if prompt != "" {
						fmt.Fprintln(cmd.ErrOrStderr())
					}
					break
				}
			}
			return last
		},
	}
}

// shownError is an error that has already been printed.
type shownError struct{ error }

// Unwrap serves errors.As.
func (e shownError) Unwrap() error { return e.error }

// words splits a line at spaces outside double quotes. Inside quotes, "" stands for one quote.
func words(line string) (list []string, err error) {
	word, quoted, begun := []byte(nil), false, false
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case quoted && c == '"' && i+1 < len(line) && line[i+1] == '"':
			word = append(word, c)
			i++
		case c == '"':
			quoted, begun = !quoted, true
		case !quoted && strings.IndexByte(" \t\r\n", c) >= 0:
			if begun {
				list = append(list, string(word))
			}
			word, begun = word[:0], false
		default:
			word, begun = append(word, c), true
		}
	}
	if quoted {
		return nil, cli.Usage(errors.New("a quote is not closed"))
	}
	if begun {
		list = append(list, string(word))
	}
	return list, nil
}

// line runs one line of the shell, with the existing client.
func (p *program) line(cmd *cobra.Command, args []string) error {
	root := &cobra.Command{Use: "kvctl", SilenceErrors: true, SilenceUsage: true}
	root.CompletionOptions.DisableDefaultCmd = true
	defer func(json bool) { p.json = json }(p.json)
	root.PersistentFlags().BoolVar(&p.json, "json", p.json, "print JSON, one object per line")
	root.AddCommand(p.commands()...)
	parsed := false
	root.PersistentPreRun = func(*cobra.Command, []string) { parsed = true }
	root.SetArgs(args)
	root.SetOut(cmd.OutOrStdout())
	root.SetErr(cmd.ErrOrStderr())
	err := root.ExecuteContext(cmd.Context())
	if err != nil && !parsed {
		return cli.Usage(err)
	}
	return err
}
