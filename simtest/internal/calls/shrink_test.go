package calls

import (
	"strings"
	"testing"
	"time"
)

func TestReportSaysIfShrinkingStoppedEarly(t *testing.T) {
	for limit, want := range map[time.Duration]bool{-time.Second: true, time.Hour: false} {
		failed := failedStopwatch()
		report := Explain(shrinkWithin(failed, limit), failed)
		if strings.Contains(report, "shrinking stopped early") != want {
			t.Errorf("with a limit of %v, the report is:\n%s", limit, report)
		}
	}
}
