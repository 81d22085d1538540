package serviceload

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/resp"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
	"github.com/seaworthy-raft/seaworthy/verify/server/simclient"
)

// A write with an unknown outcome may take effect, so a refusal that counted as one would never be checked.
func TestRedisRefusalsAreNotUnknownOutcomes(t *testing.T) {
	for reply, want := range map[string]caller.Outcome{
		"-ERR this replica is stopping, and nothing was done": refused,
		"-NOAUTH Authentication required.":                    refused,
		"-ERR " + resp.ErrGuestBulk.Error():                   refused,
		"-UNKNOWN the leader has changed":                     unknown,
	} {
		near, far := net.Pipe()
		go func() { _, _ = io.Copy(io.Discard, far) }()
		go func() { _, _ = io.WriteString(far, reply+"\r\n") }()

		u := &user{Client: new(simclient.Client)}
		u.Redis.Dial = func() (net.Conn, error) { return near, nil }
		u.Redis.Timeout = func() time.Duration { return time.Hour }
		if err := u.Redis.Connect(); err != nil {
			t.Fatal(err)
		}
		if got := u.redisResult(u.redisCall("append")); got.outcome != want || got.text != reply {
			t.Errorf("%q counts as %+v, want the outcome %d", reply, got, want)
		}
		u.Redis.Close()
	}
}
