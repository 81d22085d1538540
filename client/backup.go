package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
)

// Backup writes the whole state of the store to w, with everything that was acknowledged before, and returns how many bytes
// that were. It asks one replica after the other, until one begins. After an error w has only a part.
func (c *Client) Backup(ctx context.Context, w io.Writer) (int64, error) {
	body, err := c.patiently(ctx, http.MethodGet, "/v1/backup")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(w, body)
}

// Snapshot has a replica save its state now, and cut its log. It returns the last entry in the snapshot.
func (c *Client) Snapshot(ctx context.Context) (index uint64, err error) {
	body, err := c.patiently(ctx, http.MethodPost, "/v1/snapshot")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	var s struct{ Index uint64 }
	err = json.NewDecoder(body).Decode(&s)
	return s.Index, err
}

// patiently makes a request that takes as long as the state is large, at the first replica that can answer. It does no harm to make it
// twice.
func (c *Client) patiently(ctx context.Context, method, path string) (io.ReadCloser, error) {
	var failed []error
	for _, at := range c.round() {
		if _, err := c.once(ctx, tryMax, at, http.MethodGet, "/readyz", nil); err != nil { // nobody is there
			failed = append(failed, err)
			continue
		}
		q, err := c.request(ctx, at, method, path, nil)
		if err != nil {
			return nil, err
		}
		body, err := c.open(q)
		if refused, _ := errors.AsType[*Error](err); err == nil || refused != nil && !refused.passing() {
			return body, err
		}
		failed = append(failed, err)
	}
	return nil, errors.Join(failed...)
}
