package kvserver

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
	"github.com/seaworthy-raft/seaworthy/server"
)

// scrape runs a few requests of each kind, and returns the leader's metrics by name.
func scrape(t *testing.T) (map[string]*dto.MetricFamily, *Redis) {
	t.Helper()
	servers := testkit.Start(t, 3)
	addresses, apis := serveRedis(t, servers)
	c := testkit.DialRedis(t, addresses[0])
	for _, line := range []string{"SET ship Fram", "GET ship", "INCR ship", "NONSENSE"} {
		c.Send(line)
		c.Reply()
	}
	leads := slices.IndexFunc(servers, func(s *server.Server) bool {
		status, err := s.Status(t.Context())
		return err == nil && status.Role == core.RoleLeader
	})
	if leads < 0 {
		t.Fatal("no leader")
	}
	if _, err := servers[leads].Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	c = testkit.DialRedis(t, addresses[leads])
	for _, line := range []string{"SET ship Fram", "GET ship", "INCR ship", "NONSENSE"} {
		c.Send(line)
		c.Reply()
	}
	w := httptest.NewRecorder()
	apis[leads].Web().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/status", nil))
	return gather(t, apis[leads]), apis[leads]
}

func gather(t *testing.T, api *Redis) map[string]*dto.MetricFamily {
	t.Helper()
	q := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	format := expfmt.NewFormat(expfmt.TypeProtoDelim)
	q.Header.Set("Accept", string(format))
	w := httptest.NewRecorder()
	api.Web().ServeHTTP(w, q)
	all := map[string]*dto.MetricFamily{}
	for in := expfmt.NewDecoder(w.Body, format); ; {
		f := &dto.MetricFamily{}
		if err := in.Decode(f); err == io.EOF {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all[f.GetName()] = f
	}
}

// The main metrics have values, and all of them follow the Prometheus conventions.
func TestMetrics(t *testing.T) {
	t.Parallel()
	all, _ := scrape(t)
	problems, err := promlint.NewWithMetricFamilies(slices.Collect(maps.Values(all))).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	for _, name := range []string{"commit", "apply", "log_sync", "election", "snapshot", "redis_command", "http_request"} {
		f := all["seaworthy_"+name+"_duration_seconds"]
		if f == nil {
			t.Errorf("%s is not there", name)
			continue
		}
		var count uint64
		var sum float64
		for _, m := range f.Metric {
			h := m.Histogram
			count += h.GetSampleCount()
			sum += h.GetSampleSum()
			if len(h.Bucket) == 0 || (h.GetSampleCount() > 0 && len(h.PositiveSpan) == 0 && h.GetZeroCount() == 0) {
				t.Errorf("%s has %d classic buckets and %d spans of native ones, want both", name, len(h.Bucket), len(h.PositiveSpan))
			}
		}
		if count == 0 || sum == 0 || sum > 60 {
			t.Errorf("%s was counted %d times, with %v s in all", name, count, sum)
		}
	}
	for name, want := range map[string]int{"seaworthy_peer_lag_entries": 2, "seaworthy_peer_connected": 2, "seaworthy_role": 4, "seaworthy_term": 1} {
		if got := len(all[name].GetMetric()); got != want {
			t.Errorf("%s has %d lines, want %d", name, got, want)
		}
	}
	outcomes := map[string]float64{}
	for _, m := range all["seaworthy_redis_commands_total"].GetMetric() {
		outcomes[m.Label[0].GetValue()+" "+m.Label[1].GetValue()] += m.Counter.GetValue()
	}
	for _, want := range []string{"set done", "get done", "incr refused", "unknown refused"} {
		if outcomes[want] == 0 {
			t.Errorf("no %s in %v", want, outcomes)
		}
	}
}

// The text format has classic buckets. Scrapers that ask for protocol buffers get those.
func TestMetricsForms(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	for accept, want := range map[string]string{
		"": "text/plain", "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited": "application/vnd.google.protobuf",
	} {
		q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, urls[0]+"/metrics", nil)
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("Accept", accept)
		r, err := http.DefaultClient.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r.Body)
		_ = r.Body.Close()
		if got := r.Header.Get("Content-Type"); err != nil || !strings.HasPrefix(got, want) {
			t.Errorf("%q is answered with %q, %v", accept, got, err)
		}
		if buckets := strings.Contains(string(text), `seaworthy_log_sync_duration_seconds_bucket{le="0.0625"}`); buckets != (accept == "") {
			t.Errorf("%q: classic buckets in the text: %v", accept, buckets)
		}
	}
}
