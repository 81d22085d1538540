package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/verify/loopback"
)

// kvd dev listens on a control port, followed by one port per replica for each of HTTP, peers and Redis.
const (
	replicas    = 3
	httpOffset  = 1
	redisOffset = 1 + 2*replicas
)

// clusterTimeout bounds each wait for the cluster.
const clusterTimeout = 30 * time.Second

// A cluster is a running kvd dev.
type cluster struct {
	cmd  *exec.Cmd
	port int
}

// startCluster starts kvd dev on loopback ports. It tries other ports if one of them is in use.
func startCluster(ctx context.Context, kvd, dir string) (*cluster, error) {
	var errs error
	for attempt := range 5 {
		address, err := loopback.Free()
		if err != nil {
			return nil, err
		}
		c := &cluster{port: int(netip.MustParseAddrPort(address).Port()) + 16*attempt}
		c.cmd = exec.CommandContext(ctx, kvd, "dev", "--dir", fmt.Sprint(dir, attempt), "--port", fmt.Sprint(c.port))
		var stderr bytes.Buffer
		c.cmd.Stderr = &stderr
		stdout, err := c.cmd.StdoutPipe()
		if err != nil {
			return nil, err
		}
		if err := c.cmd.Start(); err != nil {
			return nil, err
		}
		// kvd dev prints its first line when it has bound all ports and elected a leader.
		timer := time.AfterFunc(clusterTimeout, func() { _ = c.cmd.Process.Kill() })
		_, err = bufio.NewReader(stdout).ReadString('\n')
		timer.Stop()
		if err == nil {
			return c, nil
		}
		c.stop()
		errs = errors.Join(errs, fmt.Errorf("kvd dev did not start: %v: %s", c.cmd.ProcessState, &stderr))
	}
	return nil, errs
}

func (c *cluster) stop() {
	_ = c.cmd.Process.Kill()
	_ = c.cmd.Wait()
}

func (c *cluster) address(offset int) string { return fmt.Sprintf("127.0.0.1:%d", c.port+offset) }

// A reply is a RESP2 value.
type reply struct {
	text     string
	elements []reply
}

func readReply(r *bufio.Reader) (reply, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	out := reply{text: strings.TrimSpace(line[1:])}
	n, _ := strconv.Atoi(out.text)
	switch {
	case line[0] == '-':
		return reply{}, errors.New(out.text)
	case line[0] == '$' && n >= 0:
		data := make([]byte, n+len("\r\n"))
		_, err = io.ReadFull(r, data)
		out.text = string(data[:n])
	case line[0] == '*':
		for range n {
			element, err := readReply(r)
			if err != nil {
				return reply{}, err
			}
			out.elements = append(out.elements, element)
		}
	}
	return out, err
}

// redis sends an inline command to the first replica.
func (c *cluster) redis(command string) (reply, error) {
	conn, err := net.DialTimeout("tcp", c.address(redisOffset), clusterTimeout)
	if err != nil {
		return reply{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(clusterTimeout)); err != nil {
		return reply{}, err
	}
	if _, err := io.WriteString(conn, command+"\r\n"); err != nil {
		return reply{}, err
	}
	return readReply(bufio.NewReader(conn))
}

// redisCommands describes the commands and subcommands that COMMAND lists.
func (c *cluster) redisCommands() (surface, error) {
	commands, err := c.redis("COMMAND")
	if err != nil {
		return surface{}, fmt.Errorf("COMMAND: %w", err)
	}
	return redisSurface(commands.elements)
}

func redisSurface(commands []reply) (surface, error) {
	const nameField, arityField, subcommandsField = 0, 1, 9
	s := surface{satisfies: aritySatisfies}
	for len(commands) > 0 {
		fields := commands[0].elements
		if len(fields) <= subcommandsField {
			return surface{}, fmt.Errorf("COMMAND returned an entry with %d fields", len(fields))
		}
		s.add(strings.ToUpper(strings.ReplaceAll(fields[nameField].text, "|", " ")), "arity "+fields[arityField].text)
		commands = append(commands[1:], fields[subcommandsField].elements...)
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
// it makes requests, and scrapes until it has seen the released ones or clusterTimeout has passed.
func (c *cluster) metrics(ctx context.Context, released []fact) (surface, error) {
	var s surface
	for deadline := time.Now().Add(clusterTimeout); ; time.Sleep(500 * time.Millisecond) {
		_, lastErr := c.redis("SET key value")
		for i := range replicas {
			_, statusErr := c.get(ctx, i, "/v1/status")
			exposition, err := c.get(ctx, i, "/metrics")
			lastErr = errors.Join(lastErr, statusErr, err)
			addMetrics(&s, exposition)
		}
		if lastErr == nil && len(incompatibilities(released, s)) == 0 || time.Now().After(deadline) || ctx.Err() != nil {
			return s, lastErr
		}
	}
}

func (c *cluster) get(ctx context.Context, replica int, path string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.address(httpOffset+replica)+path, nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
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
