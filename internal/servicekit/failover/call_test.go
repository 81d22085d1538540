package failover

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// The cause of a failure is reported even if the last attempt has only run out of time.
func TestTimeoutKeepsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		untrusted := errors.New("certificate signed by unknown authority")
		c, err := New(Config{Addresses: []string{"a.invalid:1", "b.invalid:1"}, Dial: func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(100 * time.Millisecond)
			return nil, untrusted
		}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 250*time.Millisecond)
		defer cancel()
		if _, err := c.Call(ctx, "GET", "/livez", nil); !errors.Is(err, untrusted) || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		time.Sleep(time.Second) // a dial outlives its request
	})
}
