package respclient

import (
	"bufio"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRead(t *testing.T) {
	for raw, want := range map[string]string{
		"+OK\r\n": "+OK", "-ERR no\r\n": "-ERR no", ":-7\r\n": ":-7", "$-1\r\n": Nil, "*-1\r\n": "*-1", "_\r\n": "_",
		"$4\r\na\r\nb\r\n":               "$a\r\nb",
		"*2\r\n*1\r\n$1\r\na\r\n$-1\r\n": "*2 *1 $a $",
		"%1\r\n+key\r\n:1\r\n":           "%1 +key :1",
	} {
		if r, err := Read(bufio.NewReader(strings.NewReader(raw + "+next\r\n"))); r.String() != want || r.Raw != raw || err != nil {
			t.Errorf("%q is read as %q from %q (%v), want %q", raw, r, r.Raw, err, want)
		}
		for end := range len(raw) {
			if r, err := Read(bufio.NewReader(strings.NewReader(raw[:end]))); err == nil {
				t.Errorf("the truncated reply %q is read as %q", raw[:end], r)
			}
		}
	}
}

// answerOnce returns a connection to a server that reads one request, sends replies, and disconnects.
func answerOnce(replies string) net.Conn {
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		if _, err := theirs.Read(make([]byte, 1024)); err == nil {
			_, _ = io.WriteString(theirs, replies)
		}
	}()
	return ours
}

func TestOnlyCallReconnects(t *testing.T) {
	c := Conn{Dial: func() (net.Conn, error) { return answerOnce("+OK\r\n"), nil }, Timeout: func() time.Duration { return time.Minute }}
	defer c.Close()
	if err := c.Connect(); err != nil {
		t.Fatal(err)
	}
	got := slices.Concat(c.Pipeline("BEGIN", "GET a"), c.Pipeline("COMMIT"), []string{c.Call("PING")})
	if want := []string{"+OK", Lost, Lost, "+OK"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAuth(t *testing.T) {
	for reply, accepted := range map[string]bool{"+OK\r\n": true, "-WRONGPASS\r\n": false, "": false} {
		if err := Auth(answerOnce(reply), "token", time.Now().Add(time.Minute)); (err == nil) != accepted {
			t.Errorf("after the reply %q: %v", reply, err)
		}
	}
}
