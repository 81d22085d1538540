package progsim_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/progsim"
)

// This test runs an HTTP server on a simulated machine, and requires that it serves again after the faults.
func ExampleRun() {
	_ = func(t *testing.T) { // func TestServer(t *testing.T)
		progsim.Run(t, 10, func(w *progsim.World) {
			w.Machine("web", func(dir string) error {
				return http.ListenAndServe(":80", http.FileServer(http.Dir(dir)))
			})
			client := &http.Client{Transport: new(http.Transport)}
			get := func(ctx context.Context) error {
				request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://web/", nil)
				if err != nil {
					return err
				}
				response, err := client.Do(request)
				if err != nil {
					return err
				}
				return response.Body.Close()
			}
			w.Repeat(time.Second, get)
			w.Eventually("the server answers", get)
		})
	}
}
