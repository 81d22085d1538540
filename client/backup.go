package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
)

// Backup streams a backup of the whole store to w, and returns the number of bytes written. The backup includes every
// write that was acknowledged before the call; "kvd restore" reads it.
//
// Backup uses the first replica that is ready, and does not retry once the stream has begun. It fails within about six
// seconds if that replica hangs, however long ctx lasts. After an error, discard what was written to w.
func (c *Client) Backup(ctx context.Context, w io.Writer) (int64, error) {
	body, err := c.longRequest(ctx, http.MethodGet, "/v1/backup")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(w, body)
}

// Snapshot makes the first replica that is ready take a snapshot and compact its log. It returns the index of the
// snapshot's last entry.
func (c *Client) Snapshot(ctx context.Context) (index uint64, err error) {
	body, err := c.longRequest(ctx, http.MethodPost, "/v1/snapshot")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	var s struct{ Index uint64 }
	err = json.NewDecoder(body).Decode(&s)
	return s.Index, err
}

// longRequest sends an idempotent request whose duration depends on the size of the state, so it has no timeout per
// attempt. It tries each replica once, after checking that it is ready.
func (c *Client) longRequest(ctx context.Context, method, path string) (io.ReadCloser, error) {
	var failed []error
	for _, at := range c.addressOrder() {
		if _, err := c.attempt(ctx, attemptTimeoutMax, at, http.MethodGet, "/readyz", nil); err != nil {
			c.avoid(at)
			failed = append(failed, err)
			continue
		}
		body, err := c.openGuarded(ctx, at, method, path)
		if refused, _ := errors.AsType[*Error](err); err == nil || refused != nil && !refused.retryable() {
			return body, err
		}
		failed = append(failed, err)
	}
	return nil, errors.Join(failed...)
}
