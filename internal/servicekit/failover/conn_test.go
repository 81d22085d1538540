package failover

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

// The replica reads the request and then nothing more, not even the alert that closes the connection.
func TestCanceledCallDoesNotWaitForTheTLSAlert(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() {
			config := &tls.Config{Certificates: certified.TLS.Certificates, SessionTicketsDisabled: true}
			_, _ = tls.Server(far, config).Read(make([]byte, 4096))
		}()
		c, err := New(Config{Addresses: []string{"replica:1"}, TLS: &tls.Config{InsecureSkipVerify: true},
			Dial: func(context.Context, string, string) (net.Conn, error) { return near, nil }})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		q, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://replica:1/", nil)
		began := time.Now()
		if _, err := c.HTTP.Do(q); err == nil || time.Since(began) != time.Second+closeWait {
			t.Errorf("a call with a timeout of 1s returns after %v with %v", time.Since(began), err)
		}
	})
}
