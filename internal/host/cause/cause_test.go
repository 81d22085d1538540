package cause

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"
)

func TestMarkKeepsTheErrorAndYieldsTheInnermostCause(t *testing.T) {
	err := ReplicaFailed.Mark(errors.Join(fmt.Errorf("start: %w", RolledBack.Mark(io.EOF))))
	if err.Error() != "start: EOF" || !errors.Is(err, io.EOF) || Of(err) != RolledBack {
		t.Errorf("%q has the cause %q", err, Of(err))
	}
	if Of(io.EOF) != "" || Of(nil) != "" {
		t.Error("an error without a mark has a cause")
	}
}

func TestCauseOfARecordIsNotLogged(t *testing.T) {
	var out bytes.Buffer
	ctx := DiskFull.Context()
	slog.New(slog.NewTextHandler(&out, nil)).WarnContext(ctx, "message")
	if OfRecord(ctx) != DiskFull || OfRecord(t.Context()) != "" || bytes.Contains(out.Bytes(), []byte(DiskFull)) {
		t.Errorf("the cause is %q, and the log has %q", OfRecord(ctx), &out)
	}
}
