// Package child runs a part of a benchmark in a process of its own. The child's arguments are a role and a JSON value.
// It answers each JSON request on its stdin with a JSON reply on its stdout, and exits when its stdin closes, and thus
// also when its parent is killed.
package child

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
)

// Command returns a command that runs program in a role.
func Command[Arguments any](ctx context.Context, program, role string, arguments Arguments) (*exec.Cmd, error) {
	text, err := json.Marshal(arguments)
	command := exec.CommandContext(ctx, program, role, string(text))
	command.Stderr = os.Stderr
	return command, err
}

// Is reports whether this process has been started in that role.
func Is(role string) bool { return len(os.Args) == 3 && os.Args[1] == role }

// Run calls f with the arguments that this process has from Command.
func Run[Arguments any](f func(Arguments) error) error {
	var arguments Arguments
	if err := json.Unmarshal([]byte(os.Args[2]), &arguments); err != nil {
		return err
	}
	return f(arguments)
}

// Serve answers the parent's requests until stdin closes, or until answer fails.
func Serve[Request, Reply any](answer func(Request) (Reply, error)) error {
	requests := json.NewDecoder(os.Stdin)
	for {
		var request Request
		err := requests.Decode(&request)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}

		reply, err := answer(request)
		if err != nil {
			return err
		}
		if err := json.NewEncoder(os.Stdout).Encode(reply); err != nil {
			return err
		}
	}
}

// Process is a child that calls Serve. It is not safe for concurrent use.
type Process[Request, Reply any] struct {
	command  *exec.Cmd
	requests io.WriteCloser
	replies  *json.Decoder
}

// Start starts program in a role. The child is killed when ctx is done.
func Start[Request, Reply, Arguments any](ctx context.Context, program, role string,
	arguments Arguments) (*Process[Request, Reply], error) {
	command, err := Command(ctx, program, role, arguments)
	if err != nil {
		return nil, err
	}
	in, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	return &Process[Request, Reply]{command, in, json.NewDecoder(out)}, command.Start()
}

// Ask sends a request, and waits for the reply.
func (p *Process[Request, Reply]) Ask(request Request) (reply Reply, err error) {
	if err := json.NewEncoder(p.requests).Encode(request); err != nil {
		return reply, err
	}
	err = p.replies.Decode(&reply)
	return reply, err
}

// Close closes the child's stdin, and waits for it to exit.
func (p *Process[Request, Reply]) Close() error {
	return errors.Join(p.requests.Close(), p.command.Wait())
}

// Kill kills the child unless it has exited, and waits for it.
func (p *Process[Request, Reply]) Kill() {
	_ = p.command.Process.Kill()
	_ = p.command.Wait()
}
