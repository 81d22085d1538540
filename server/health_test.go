package server

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/server/internal/fitness"
)

func TestLogSaysWhenAReplicaBecomesUnfitAndFitAgain(t *testing.T) {
	var log bytes.Buffer
	h := health{logger: slog.New(slog.NewTextHandler(&log, nil)), publisher: newPublisher(new(published))}
	for _, step := range []struct {
		name      string
		condition fitness.Input
		want      string
	}{
		{"a fit replica", fitness.Input{}, ""},
		{"a problem", fitness.Input{Diverged: true}, "is not ready"},
		{"another problem", fitness.Input{ReceiveErr: errors.New("no space")}, ""},
		{"the recovery", fitness.Input{}, "can do its work again"},
		{"the time after it", fitness.Input{}, ""},
	} {
		log.Reset()
		step.condition.ElectionTimeout = time.Second
		h.verdict = h.judge.Step(&step.condition)
		h.publishFitness()
		if got := log.String(); !strings.Contains(got, step.want) || (step.want == "" && got != "") {
			t.Errorf("for %s, the log has %q, want %q", step.name, got, step.want)
		}
	}
}
