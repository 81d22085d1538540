// Package respclient is the Redis client of tests and workloads. Unlike a library, it never retries, and it shows every
// reply as the server has sent it.
package respclient

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// Reply is one value of RESP2 or RESP3.
type Reply struct {
	Raw      string  // all its bytes
	Text     string  // the content of a bulk string, or else the first line without its type byte
	Elements []Reply // of an array, or the keys and values of a map
}

// Read reads one reply. After an error, Raw holds what has arrived.
func Read(in *bufio.Reader) (Reply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return Reply{Raw: line}, err
	}
	r := Reply{Raw: line, Text: strings.TrimSuffix(line[1:], "\r\n")}
	n, _ := strconv.Atoi(r.Text) // other types have no length
	switch line[0] {
	case '$':
		r.Text = ""
		if n >= 0 {
			data := make([]byte, n+len("\r\n"))
			_, err = io.ReadFull(in, data)
			r.Raw, r.Text = line+string(data), string(data[:n])
		}
	case '%':
		n *= 2
		fallthrough
	case '*':
		for ; n > 0 && err == nil; n-- {
			var element Reply
			element, err = Read(in)
			r.Raw, r.Elements = r.Raw+element.Raw, append(r.Elements, element)
		}
	}
	return r, err
}

// String returns the type byte, the text, and the elements after a space each: "+OK", "$value" or "*2 :1 $a".
func (r Reply) String() string {
	text := r.Raw[:min(1, len(r.Raw))] + r.Text
	for _, element := range r.Elements {
		text += " " + element.String()
	}
	return text
}

// Two special replies of a Conn.
const (
	Nil  = "$" // also the empty string, which workloads never store
	Lost = "(no reply)"
)

// Conn is one client's connection, which it closes when a reply is lost. Replies are formatted by [Reply.String].
type Conn struct {
	Dial func() (net.Conn, error)
	// Timeout returns how long the next exchange may take.
	Timeout func() time.Duration

	conn net.Conn // nil while disconnected
	in   *bufio.Reader
}

// Connect replaces the connection by a new one.
func (c *Conn) Connect() error {
	c.Close()
	conn, err := c.Dial()
	if err == nil {
		c.conn, c.in = conn, bufio.NewReader(conn)
	}
	return err
}

// Connected reports whether there is a connection.
func (c *Conn) Connected() bool { return c.conn != nil }

// Close closes the connection, if there is one.
func (c *Conn) Close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
	c.conn = nil
}

// Call sends one command, and returns its reply. It connects first if necessary.
func (c *Conn) Call(words ...string) string {
	if !c.Connected() && c.Connect() != nil {
		return Lost
	}
	return c.Exchange(Append(nil, words...), 1)[0]
}

// Pipeline sends commands at once, each split at its spaces, and returns their replies. It never connects, because the
// commands may belong to a transaction of the previous connection.
func (c *Conn) Pipeline(commands ...string) []string {
	var request []byte
	for _, command := range commands {
		request = Append(request, strings.Fields(command)...)
	}
	return c.Exchange(request, len(commands))
}

// Exchange is like Pipeline, but sends any bytes, and returns n replies.
func (c *Conn) Exchange(request []byte, n int) (replies []string) {
	for _, r := range c.Replies(request, n) {
		replies = append(replies, cmp.Or(r.String(), Lost))
	}
	return replies
}

// Replies is like Exchange, but does not format the replies. Those that are lost are zero.
func (c *Conn) Replies(request []byte, n int) []Reply {
	err := net.ErrClosed
	if c.Connected() {
		_ = c.conn.SetDeadline(time.Now().Add(c.Timeout()))
		_, err = c.conn.Write(request)
	}

	replies := make([]Reply, n)
	for i := range replies {
		var r Reply
		if err == nil {
			r, err = Read(c.in)
		}
		if err != nil {
			c.Close()
			break
		}
		replies[i] = r
	}
	return replies
}

// Append appends the encoding of a command.
func Append(dst []byte, words ...string) []byte {
	dst = fmt.Appendf(dst, "*%d\r\n", len(words))
	for _, word := range words {
		dst = fmt.Appendf(dst, "$%d\r\n%s\r\n", len(word), word)
	}
	return dst
}

// Auth presents a token on a new connection, and closes the connection unless the server accepts it in time.
func Auth(conn net.Conn, token string, deadline time.Time) error {
	c := Conn{conn: conn, in: bufio.NewReader(conn), Timeout: func() time.Duration { return time.Until(deadline) }}
	if reply := c.Call("AUTH", token); reply != "+OK" {
		c.Close()
		return fmt.Errorf("AUTH: %s", reply)
	}
	_ = conn.SetDeadline(time.Time{}) // the next exchange reports a broken connection
	return nil
}
