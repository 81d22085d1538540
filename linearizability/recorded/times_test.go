package recorded

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/linearizability"
)

// joinedStaleRead returns the events of two clients, one client after the other. Only their true order shows that the read
// is stale. Each client has a format for further fields, whose argument is an event's position in that order.
func joinedStaleRead(first, second string) string {
	var text strings.Builder
	for _, e := range []stampedEvent{
		{0, "invoke", "write", "1", 1}, {0, "ok", "write", "1", 2}, {0, "invoke", "read", "null", 5}, {0, "ok", "read", "1", 6},
		{1, "invoke", "write", "2", 3}, {1, "ok", "write", "2", 4},
	} {
		fields := fmt.Sprintf([]string{first, second}[e.process], e.index)
		fmt.Fprintf(&text, `{"process":%d,"type":%q,"f":%q,"value":%s,%s}`+"\n", e.process, e.kind, e.f, e.value, fields)
	}
	return text.String()
}

func TestSpellingsOfDates(t *testing.T) {
	// The dates of a group are the same instants.
	for _, group := range [][]string{
		{"2026-03-04T10:0%d:00Z", "2026-03-04 10:0%d:00.000001+00:00", "2026-03-04 11:0%d:00+01", "2026-03-04T05:0%d:00.000-0500",
			"2026-03-04 11:0%d:00.0000000 +01:00", "2026-03-04 10:0%d:00 UTC", "2026-03-04T11:0%d+01:00[Europe/Paris]",
			"Wed Mar 04 10:0%d:00 UTC 2026", "2026-03-04 11:0%d:00.5 +0100 CET m=+0.000012", "2026-03-04 15:3%d:00 +0530 +0530",
			"Wed, 04 Mar 2026 10:0%d:00 GMT", "Wed Mar 04 11:0%d:00 +0100 2026"},
		{"2026-03-04 10:0%d:00", "2026-03-04T10:0%d:00.123456", "2026-03-04 10:0%d:00,123", "2026-03-04T10:0%d",
			"2026/03/04 10:0%d:00", "Wed Mar  4 10:0%d:00 2026", "Mar 4, 2026, 10:0%d:00 AM", "04-MAR-26 10.0%d.00.000000 AM"},
		{"10:0%d:00", "10:0%d:00.123"},
		{"Mar  4 10:0%d:00.123"},
		{"Wed Mar 04 10:0%d:00 CST 2026", "2026-03-04 10:0%d:00 CST"},
	} {
		for _, date := range group {
			text := joinedStaleRead(`"time":"`+group[0]+`"`, `"time":"`+date+`"`)
			if verdictWithInitial(t, text, "0") == linearizability.Ok {
				t.Errorf("with dates like %s, a stale read passes", date)
			}
		}
	}
}

func TestUnusableTimesNeedIndexes(t *testing.T) {
	const usable = `"time":"2026-03-04T10:00:0%[1]dZ"`
	for _, unusable := range []string{`"time":"04/03/26 10:0%[1]d"`, `"time":[2026,3,4,10,%[1]d]`, `"time":{"secs":%[1]d}`,
		`"time":"2026-03-04 11:00:0%[1]d"`, `"time":"Wed Mar 04 11:00:0%[1]d CET 2026"`} {
		_, err := Read(strings.NewReader(joinedStaleRead(usable, unusable)))
		if err == nil || !strings.HasPrefix(err.Error(), "line 5: ") {
			t.Errorf("%s: %v, want a refusal of line 5", unusable, err)
		}

		const index = `,"index":%[1]d`
		if v := verdictWithInitial(t, joinedStaleRead(usable+index, unusable+index), "0"); v != linearizability.Illegal {
			t.Errorf("%s, with indexes: %v", unusable, v)
		}
	}
}
