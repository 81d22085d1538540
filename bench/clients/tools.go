package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/procs"
)

// toolClients returns the command-line clients that are installed.
func toolClients() (all []client, missing error) {
	for _, c := range []client{
		{"redis-cli", toolVersion("redis-cli"), one(redisCLI)},
		{"curl", toolVersion("curl"), one(curl)},
	} {
		if _, err := exec.LookPath(c.name); err != nil {
			missing = errors.Join(missing, err)
			continue
		}
		all = append(all, c)
	}
	return all, missing
}

// toolVersion returns a program's version: the second word of its version output.
func toolVersion(name string) func() string {
	return func() string {
		text, _ := exec.Command(name, "--version").Output()
		if words := strings.Fields(string(text)); len(words) > 1 {
			return words[1]
		}
		return ""
	}
}

// redisCLI uses one redis-cli process for all increments. It reads them from stdin and answers each with a line.
func redisCLI(at *procs.Replica) (increment, func(), error) {
	host, port, _ := strings.Cut(at.Redis, ":")
	p := exec.Command("redis-cli", "-h", host, "-p", port)
	input, err := p.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	output, lines, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	p.Stdout, p.Stderr = lines, lines
	err = p.Start()
	_ = lines.Close()
	in := bufio.NewScanner(output)
	return func(_ context.Context, key string) (int64, error) {
			if _, err := fmt.Fprintf(input, "INCR %s\n", key); err != nil {
				return 0, err
			}
			for in.Scan() {
				if in.Text() == "" { // there is such a line after an error of the server
					continue
				}
				n, err := strconv.ParseInt(in.Text(), 10, 64)
				if err != nil {
					err = errors.New(in.Text())
				}
				return n, err
			}
			return 0, errors.Join(io.ErrUnexpectedEOF, in.Err())
		}, func() {
			_ = input.Close()
			_ = p.Wait()
			_ = output.Close()
		}, err
}

// curl starts one curl process per increment, over HTTP.
func curl(at *procs.Replica) (increment, func(), error) {
	return func(ctx context.Context, key string) (int64, error) {
		text, err := exec.CommandContext(ctx, "curl", "--silent", "--show-error", "-X", "POST", "http://"+at.HTTP+"/v1/kv/"+key+"?increment=1").CombinedOutput()
		if err != nil {
			return 0, fmt.Errorf("%s", text)
		}
		answer := struct{ Number *int64 }{}
		if err := json.Unmarshal(text, &answer); err != nil || answer.Number == nil {
			return 0, fmt.Errorf("%s", text)
		}
		return *answer.Number, nil
	}, func() {}, nil
}
