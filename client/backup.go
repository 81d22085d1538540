package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"
)

// Backup streams a backup of the whole store to w, and returns the number of bytes written. The backup includes every
// write that was acknowledged before the call; "kvd restore" reads it.
//
// Backup uses the first replica that is ready, or an unfit one if there is no other. It does not retry once the stream has
// begun. It fails if the stream is incomplete, and within about six seconds if that replica hangs, however long ctx lasts.
// After an error, discard what was written to w.
func (c *Client) Backup(ctx context.Context, w io.Writer) (int64, error) {
	body, err := c.cluster.StreamFromFit(ctx, http.MethodGet, "/v1/backup")
	if err != nil {
		return 0, err
	}
	defer body.Close()

	// A proxy may end the response cleanly although its replica has failed.
	in := bufio.NewReader(body)
	head, err := in.ReadSlice('\n')
	if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
		return 0, err
	}

	// A cut header and a proxy's page are refused. Other text passes unchecked, because users' mock servers send it.
	length, known := kvapi.BackupLength(head)
	if !known && (len(head) == 0 || head[0] == '{' || head[0] == '<') {
		return 0, errors.New("client: the response is not a backup; check the address, and any proxy")
	}

	n, err := io.Copy(w, io.MultiReader(bytes.NewReader(head), in))
	if err == nil && known && n != length {
		err = fmt.Errorf("client: the backup has %d bytes instead of %d: %w", n, length, io.ErrUnexpectedEOF)
	}
	return n, err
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
