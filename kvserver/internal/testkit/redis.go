package testkit

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
)

// RedisClient is a Redis connection that returns raw replies.
type RedisClient struct {
	t    testing.TB
	Conn net.Conn
	In   *bufio.Reader
}

func DialRedis(t testing.TB, address string) *RedisClient {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return Dialed(t, conn)
}

func Dialed(t testing.TB, conn net.Conn) *RedisClient {
	return &RedisClient{t, conn, bufio.NewReader(conn)}
}

// Send sends a command, or several lines of them.
func (c *RedisClient) Send(commands string) {
	c.t.Helper()
	if _, err := io.WriteString(c.Conn, commands+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
}

// Reply returns the next reply, with each CRLF replaced by a space.
func (c *RedisClient) Reply() string {
	c.t.Helper()
	text, err := ReadReply(c.In)
	if err != nil {
		c.t.Fatalf("%v, after %q", err, text)
	}
	return strings.TrimSuffix(strings.ReplaceAll(text, "\r\n", " "), " ")
}

func (c *RedisClient) Do(command string) string {
	c.t.Helper()
	c.Send(command)
	return c.Reply()
}

// ReadReply reads one raw reply.
func ReadReply(in *bufio.Reader) (string, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return line, err
	}
	n := 0
	switch line[0] {
	case '$':
		if _, err := fmt.Sscanf(line, "$%d", &n); err != nil || n < 0 {
			return line, err
		}
		rest := make([]byte, n+2)
		_, err = io.ReadFull(in, rest)
		return line + string(rest), err
	case '*', '%':
		if _, err := fmt.Sscanf(line[1:], "%d", &n); err != nil {
			return line, err
		}
		if line[0] == '%' {
			n *= 2
		}
		for range n {
			part, err := ReadReply(in)
			line += part
			if err != nil {
				return line, err
			}
		}
	}
	return line, nil
}
