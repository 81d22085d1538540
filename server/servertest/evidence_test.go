package servertest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestSimulationWithoutAnswersFails(t *testing.T) {
	const variable = "SERVERTEST_BROKEN_CLIENT"
	if os.Getenv(variable) != "" {
		service := counterService()
		service.Serve = serveCounter
		service.Call = func(context.Context, Network, []byte, bool) ([]byte, error) { return nil, errors.New("wrong path") }
		Simulate(t, 1, service)
		return
	}

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", runPattern(t.Name()))
	cmd.Env = append(os.Environ(), variable+"=1", "SEAWORTHY_SEEDS=", "SEAWORTHY_BASE=", seedVariable+"=")
	out, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(out), "no request has succeeded") {
		t.Errorf("the test ends with %v:\n%s", err, out)
	}
}
