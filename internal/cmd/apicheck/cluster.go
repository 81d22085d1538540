package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/loopback"
	"github.com/seaworthy-raft/seaworthy/internal/verify/procs"
	"github.com/seaworthy-raft/seaworthy/internal/verify/respclient"
)

// A cluster is three running replicas of kvd.
type cluster struct{ procs.Cluster }

// start starts the replicas in dir, and waits until they serve. The caller kills them, also after an error.
func (c *cluster) start(ctx context.Context, kvd, dir string) (err error) {
	c.Cluster, err = procs.NewCluster(dir, 3, loopback.Free)
	if err != nil {
		return err
	}
	c.Found(kvd)
	if err := c.Start(); err != nil {
		return err
	}
	return c.Await(ctx, "kvd to serve", c.Ready)
}

// redis sends a command to the first replica.
func (c *cluster) redis(words ...string) (respclient.Reply, error) {
	conn, err := net.DialTimeout("tcp", c.Cluster[0].Redis, procs.SettleTime)
	if err != nil {
		return respclient.Reply{}, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(procs.SettleTime))
	_, _ = conn.Write(respclient.Append(nil, words...)) // the read fails too
	reply, err := respclient.Read(bufio.NewReader(conn))
	if strings.HasPrefix(reply.Raw, "-") {
		err = errors.New(reply.Text)
	}
	return reply, err
}

// redisCommands describes the commands and subcommands that COMMAND lists.
func (c *cluster) redisCommands() (surface, error) {
	commands, err := c.redis("COMMAND")
	if err != nil {
		return surface{}, fmt.Errorf("COMMAND: %w", err)
	}
	return redisSurface(commands.Elements)
}

func redisSurface(commands []respclient.Reply) (surface, error) {
	const nameField, arityField, subcommandsField = 0, 1, 9
	s := surface{satisfies: aritySatisfies}
	for len(commands) > 0 {
		fields := commands[0].Elements
		if len(fields) <= subcommandsField {
			return surface{}, fmt.Errorf("COMMAND returned an entry with %d fields", len(fields))
		}
		s.add(strings.ToUpper(strings.ReplaceAll(fields[nameField].Text, "|", " ")), "arity "+fields[arityField].Text)
		commands = append(commands[1:], fields[subcommandsField].Elements...)
	}
	return s, nil
}

// aritySatisfies reports whether a command accepts every number of arguments that it accepted. As in Redis, an arity
// of -n means at least n.
func aritySatisfies(current, released string) bool {
	now, err1 := strconv.Atoi(strings.TrimPrefix(current, "arity "))
	then, err2 := strconv.Atoi(strings.TrimPrefix(released, "arity "))
	return err1 == nil && err2 == nil && now < 0 && -now <= max(then, -then)
}

// metrics describes the metrics of all replicas. Some series appear only after a request, or only on the leader, so
// it makes requests, and scrapes until it has seen the released ones or procs.SettleTime has passed.
func (c *cluster) metrics(ctx context.Context, released []fact) (surface, error) {
	var s surface
	ctx, cancel := context.WithTimeout(ctx, 2*procs.SettleTime) // a request may outlast the deadline
	defer cancel()
	for deadline := time.Now().Add(procs.SettleTime); ; time.Sleep(500 * time.Millisecond) {
		_, lastErr := c.redis("SET", "key", "value")
		for _, r := range c.Cluster {
			_, statusErr := r.Call(ctx, http.MethodGet, "/v1/status", "")
			exposition, err := r.Call(ctx, http.MethodGet, "/metrics", "")
			lastErr = errors.Join(lastErr, statusErr, err)
			addMetrics(&s, exposition)
		}
		if (lastErr == nil && len(incompatibilities(released, s)) == 0) || time.Now().After(deadline) || ctx.Err() != nil {
			return s, lastErr
		}
	}
}

var metricLabel = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)

// addMetrics adds the names, types and labels of this module's metrics in the Prometheus text format. The go_ and
// process_ metrics belong to the Prometheus client library.
func addMetrics(s *surface, exposition string) {
	family := ""
	for line := range strings.Lines(exposition) {
		if declaration, ok := strings.CutPrefix(line, "# TYPE seaworthy_"); ok {
			name, kind, _ := strings.Cut(strings.TrimSpace(declaration), " ")
			family = "seaworthy_" + name
			s.add(family, kind)
		} else if family != "" && strings.HasPrefix(line, family) {
			for _, label := range metricLabel.FindAllStringSubmatch(line, -1) {
				if label[1] != "le" {
					s.add(family+"{"+label[1]+"}", "label")
				}
			}
		}
	}
}
