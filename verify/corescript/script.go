// Package corescript runs the scripts in core/testdata, whose README describes the language. A script drives a cluster of
// real cores, and package model checks every step.
package corescript

import (
	"fmt"
	"strings"

	"github.com/seaworthy-raft/seaworthy/verify/model"
)

// Block is some lines of prose and commands, their output, and the empty lines after that.
type Block struct {
	Line   int // of the first line of Input, from 1 on
	Input  []string
	Output []string
	empty  int
}

const separator = "----"

// Parse splits a script into its blocks.
func Parse(text string) []Block {
	var blocks []Block
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for i := 0; i < len(lines); {
		b := Block{Line: i + 1}
		for ; i < len(lines) && lines[i] != "" && lines[i] != separator; i++ {
			b.Input = append(b.Input, lines[i])
		}
		if i < len(lines) && lines[i] == separator {
			for i++; i < len(lines) && lines[i] != ""; i++ {
				b.Output = append(b.Output, lines[i])
			}
		}
		for ; i < len(lines) && lines[i] == ""; i++ {
			b.empty++
		}
		blocks = append(blocks, b)
	}
	return blocks
}

// Format is the inverse of Parse.
func Format(blocks []Block) string {
	var w strings.Builder
	for _, b := range blocks {
		for _, line := range b.Input {
			w.WriteString(line + "\n")
		}
		if len(b.Output) > 0 {
			w.WriteString(separator + "\n")
		}
		for _, line := range b.Output {
			w.WriteString(line + "\n")
		}
		w.WriteString(strings.Repeat("\n", b.empty))
	}
	return w.String()
}

// Run runs the commands of a block and returns their output. After an error, the output is what there was until then.
func (c *Cluster) Run(b *Block) (output []string, err error) {
	for i, line := range b.Input {
		lines, err := c.Command(line)
		output = append(output, lines...)
		if err != nil {
			return output, fmt.Errorf("line %d: %s: %w", b.Line+i, line, err)
		}
	}
	return output, nil
}

// Command runs one line and returns its output. The error is a *model.Violation if a property does not hold, and
// otherwise says what is wrong with the line. The cluster must not be used after an error.
func (c *Cluster) Command(line string) (output []string, err error) {
	if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
		return nil, nil
	}
	err = try(func() {
		if v := model.Catch(func() { c.runCommand(strings.Fields(line)) }); v != nil {
			panic(failure{v})
		}
	})
	output, c.output = c.output, nil
	return output, err
}

// failure is the panic that ends a command.
type failure struct{ error }

func fail(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

// try returns the error with which f fails, if any.
func try(f func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = p.error
		default:
			panic(p)
		}
	}()
	f()
	return nil
}
