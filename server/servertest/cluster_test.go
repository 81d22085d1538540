package servertest_test

import (
	"log"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/server/servertest"
)

func TestStartLogsNothing(t *testing.T) {
	var output strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&output) // The default handler of slog writes there.

	t.Run("cluster", func(t *testing.T) {
		cluster := servertest.Start(t, kv.New(kv.DefaultLimits()))
		_, err := cluster.Do(t.Context(), kv.AppendCommand(nil, &kv.Command{Op: kv.OpPut, Key: []byte("k")}), false)
		if err != nil {
			t.Fatal(err)
		}
	})
	if output.Len() > 0 {
		t.Errorf("the replicas have logged:\n%s", &output)
	}
}
