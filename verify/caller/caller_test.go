package caller

import (
	"fmt"
	"io"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
)

func TestOutcomes(t *testing.T) {
	for reply, want := range map[string]Outcome{"+OK": Acknowledged, ":0": Acknowledged, "*1 +OK": Acknowledged, "*-1": Refused,
		respclient.Nil: Refused, "-TRYAGAIN": Refused, "-UNKNOWN outcome": Unknown, respclient.Lost: Unknown} {
		if got, _ := OfRedis(reply); got != want {
			t.Errorf("%s: got %d, want %d", reply, got, want)
		}
	}
	for r, want := range map[*Response]Outcome{{Status: 201}: Acknowledged, {Status: 503, Body: `{"applied":"no"}`}: Refused,
		{Status: 504, Body: `{"applied":"maybe"}`}: Unknown, {Status: 502, Body: "Bad Gateway"}: Unknown} {
		if got, _ := OfHTTP(r, nil); got != want {
			t.Errorf("%v: got %d, want %d", r, got, want)
		}
	}
	if got, _ := OfHTTP(&Response{Status: 200}, io.ErrUnexpectedEOF); got != Unknown {
		t.Errorf("a truncated response: got %d", got)
	}
	for err, want := range map[error]Outcome{nil: Acknowledged, io.EOF: Refused, fmt.Errorf("put: %w", client.ErrUnknown): Unknown} {
		if got := OfError(err); got != want {
			t.Errorf("%v: got %d, want %d", err, got, want)
		}
	}
}
