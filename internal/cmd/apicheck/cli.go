package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	flagLine    = regexp.MustCompile(`^ {2,6}(?:(-\w), )?(--[\w-]+)`)
	commandLine = regexp.MustCompile(`^  ([a-z][\w-]*) `)
)

// commandLines describes the subcommands and flags of cobra programs by walking their help. It also tries the
// released ones that the help does not list, because a hidden or deprecated name still works. Every invocation
// includes --help, so no command is executed.
func commandLines(ctx context.Context, programs []string, released []fact) (surface, error) {
	var s surface
	for _, program := range programs {
		c := command{ctx: ctx, program: program}
		if err := c.describe(&s, released, ""); err != nil {
			return surface{}, err
		}
	}
	return s, ctx.Err()
}

// A command is a program or one of its subcommands.
type command struct {
	ctx     context.Context
	program string
	path    []string
}

// help runs the command with --help and args. It returns the help text, and whether the arguments were accepted.
func (c command) help(args ...string) (text string, ok bool, err error) {
	out, err := exec.CommandContext(c.ctx, c.program, slices.Concat(c.path, []string{"--help"}, args)...).Output()
	if errors.As(err, new(*exec.ExitError)) {
		return "", false, nil
	}
	return string(out), err == nil, err
}

func (c command) accepts(arg string) bool {
	_, ok, _ := c.help(arg)
	return ok
}

func (c command) describe(s *surface, released []fact, parentHelp string) error {
	name := strings.Join(append([]string{strings.TrimSuffix(filepath.Base(c.program), ".exe")}, c.path...), " ")
	help, ok, err := c.help()
	if err != nil {
		return fmt.Errorf("%s --help: %w", name, err)
	}
	if !ok || help == parentHelp { // cobra answers an unknown subcommand with the help of its parent.
		return nil
	}
	s.add(name, "command")
	if len(c.path) == 1 && (c.path[0] == "help" || c.path[0] == "completion") {
		return nil // Their details belong to cobra.
	}

	var words []string // flags and subcommands
	heading := ""
	for line := range strings.Lines(help) {
		if !strings.HasPrefix(line, " ") {
			heading = strings.TrimSpace(line)
		} else if m := flagLine.FindStringSubmatch(line); m != nil && strings.HasSuffix(heading, "Flags:") {
			words = append(words, m[2])
			if m[1] != "" {
				s.add(name+" "+m[1], "shorthand for "+m[2])
			}
		} else if m := commandLine.FindStringSubmatch(line); m != nil && strings.HasSuffix(heading, "Commands:") {
			words = append(words, m[1])
		}
	}
	for _, f := range released {
		word, ok := strings.CutPrefix(f.item, name+" ")
		if ok && !strings.Contains(word, " ") && !strings.HasPrefix(f.description, "shorthand") {
			words = append(words, word)
		}
	}
	slices.Sort(words)
	for _, word := range slices.Compact(words) {
		if !strings.HasPrefix(word, "--") {
			sub := command{c.ctx, c.program, append(slices.Clip(c.path), word)}
			if err := sub.describe(s, released, help); err != nil {
				return err
			}
		} else if kind := c.flagType(word); kind != "" {
			s.add(name+" "+word, kind)
			if narrow := strings.Replace(kind, "64", "32", 1); narrow != kind {
				s.imply(name+" "+word, narrow)
			}
		}
	}
	return nil
}

// flagType infers the type of a flag from the values that it accepts, because the help shows a placeholder of the
// author's choice instead. It returns "" if the flag does not exist.
func (c command) flagType(flag string) string {
	accepts := func(value string) bool { return c.accepts(flag + "=" + value) }
	switch {
	case c.accepts(flag):
		return "bool"
	case accepts(`"`):
		return "string"
	case accepts("text"): // Lists are parsed as CSV, which rejects the lone quote.
		return "list of string"
	case accepts("1s"):
		return "duration"
	case accepts("1.5"):
		return "float"
	case !accepts("1"):
		if help, _, _ := c.help(); strings.Contains(help, flag+" ") {
			return "custom"
		}
		return ""
	}
	kind := "uint"
	if accepts("-1") {
		kind = "int"
	}
	if accepts("4294967296") {
		kind += "64"
	} else {
		kind += "32"
	}
	if accepts("1,2") {
		kind = "list of " + kind
	}
	return kind
}
