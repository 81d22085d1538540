package testkit

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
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
	r, err := respclient.Read(in)
	return r.Raw, err
}
