package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
)

// Backup streams a backup of the whole store to w, and returns the number of bytes written. The backup includes every
// write that was acknowledged before the call; "kvd restore" reads it.
//
// Backup uses the first replica that is ready, and does not retry once the stream has begun. It fails within about six
// seconds if that replica hangs, however long ctx lasts. After an error, discard what was written to w.
func (c *Client) Backup(ctx context.Context, w io.Writer) (int64, error) {
	body, err := c.cluster.Stream(ctx, http.MethodGet, "/v1/backup")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(w, body)
}

// Snapshot makes the first replica that is ready take a snapshot and compact its log. It returns the index of the
// snapshot's last entry.
func (c *Client) Snapshot(ctx context.Context) (index uint64, err error) {
	body, err := c.cluster.Stream(ctx, http.MethodPost, "/v1/snapshot")
	if err != nil {
		return 0, err
	}
	defer body.Close()
	var s struct{ Index uint64 }
	err = json.NewDecoder(body).Decode(&s)
	return s.Index, err
}
