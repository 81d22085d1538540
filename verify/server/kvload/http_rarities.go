package kvload

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim"
	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/kv"
	"github.com/seaworthy-raft/seaworthy/kvserver"
	"github.com/seaworthy-raft/seaworthy/verify/caller"
)

// httpRarity uses a route of riot or of the operator, or makes an invalid request.
func (u *user) httpRarity() { pick(u.Random, u.riot, u.riot, u.inspect, u.httpMistake)() }

// riot uses a route for keys or for buckets. Those report only whether they have succeeded, and the value of a read.
func (u *user) riot() {
	key, value := u.key(), u.word()
	bucket := kv.Bucket(strings.TrimSuffix(keyPrefix, "/"))
	byKey, inBucket := "/riot?key="+url.QueryEscape(key), "/riot/bucket/"+string(bucket)
	remove := kv.Command{Op: kv.OpTxn, Writes: []kv.TxnWrite{{Op: kv.OpDelete, Key: []byte(key)}}}
	type route struct {
		kv.Command
		method, path, body string
	}
	q := pick(u.Random,
		route{kv.Command{Op: kv.OpGet, Key: []byte(key)}, http.MethodGet, byKey, ""},
		route{kv.Command{Op: kv.OpPut, Key: []byte(key), Value: []byte(value)}, http.MethodPost, byKey, value},
		route{remove, http.MethodDelete, byKey, ""},
		route{bucket.Create(), http.MethodPost, "/riot/bucket", string(bucket)},
		route{bucket.Put("0", []byte(value)), http.MethodPost, inBucket + "/key/0", value},
		route{bucket.Delete(), http.MethodDelete, inBucket, ""},
	)

	var response *caller.Response
	var r *request
	r = u.begin(fmt.Sprint(q.method, " ", q.path, " ", q.body), !q.ReadOnly(), func(t *trial) {
		want := t.do(q.Command)
		t.silent = true
		if r.outcome == acknowledged {
			found := response.Status == http.StatusOK
			t.require(found == (want.Status == kv.StatusOK) && (!found || r.writes || response.Body == string(want.Value)),
				"the reply would be %s", describeReply(&want))
		}
	})
	response, err := u.send(httpRequest{method: q.method, path: q.path, body: q.body})
	switch {
	case err != nil:
		r.finish(unknown, err.Error())
	case response.Status == http.StatusOK || response.Status == http.StatusNotFound:
		r.finish(acknowledged, response.String())
	case strings.Contains(response.Body, `"unknown"`):
		r.finish(unknown, response.String())
	default:
		r.finish(refused, response.String())
	}
}

// inspections are routes that change nothing, with a text that their answers have.
var inspections = [][2]string{
	{"/livez", "ok"}, {"/readyz", "ok"}, {"/v1/members", `"members"`}, {"/admin/peer", `"results"`}, {"/metrics", "\nseaworthy_"},
	{"/v1/cluster?activity", `"replicas"`}, {"/", "<!"}, {"/v1/status", `"replica"`}, {"/v1/status", `"replica"`},
}

// inspect checks what a replica says about itself.
func (u *user) inspect() {
	route := pick(u.Random, inspections...)
	r, err := u.send(httpRequest{method: http.MethodGet, path: route[0]})
	if err != nil || r.Status != http.StatusOK {
		return
	}

	plausible := strings.Contains(r.Body, route[1])
	if route[0] == "/v1/status" {
		var st kvserver.Status
		err := json.Unmarshal([]byte(r.Body), &st)
		ordered := st.Applied <= st.Commit && st.Commit <= st.Last && st.Snapshot <= st.Commit && st.ClusterVersion <= st.SupportedVersion
		own := st.Client == serversim.ClientAddress(u.slot) && st.QuotaBytes == u.quota
		plausible = err == nil && ordered && own && (st.Role != "leader" || st.Leader == st.Replica)
	}
	if !plausible {
		u.world.Fail(plan.TruthfulAnswers, fmt.Sprintf("%s answers %s with %.600s", serversim.ClientAddress(u.slot), route[0], r))
	}
}

// httpMistake sends a write with one thing wrong.
func (u *user) httpMistake() {
	value := u.word()
	q := httpRequest{method: http.MethodPut, path: "/v1/kv/" + firstKey, body: value}
	put := fmt.Sprintf(`{"key":%q,"put":%q}`, firstKey, value)
	switch u.Random.IntN(7) {
	case 0:
		q.path += pick(u.Random, "?ttl=soon", "?ttl=-1s", "?ttl=0s", "?tll=1s")
	case 1, 2:
		q.header = pick(u.Random, []string{"If-Match", "latest"}, []string{"If-Match", fmt.Sprintf(`W/"%d"`, u.recent(firstKey).Version)},
			[]string{"If-Match", "*", "If-None-Match", "*"}, []string{"If-None-Match", `"1"`}, []string{"Session", "1"},
			[]string{"Seaworthy-Cluster", "00000000000fffff"})
	case 3:
		q = httpRequest{method: http.MethodPost, path: "/v1/txn", body: `{"iff":[{"key":"a","exists":true}],"write":[` + put + `]}`}
	case 4:
		body := fmt.Sprintf(`{"write":[%s,{"key":%q,"delete":true}]}`, put, strings.Repeat("k", kv.KeyBytesMax+1))
		q = httpRequest{method: http.MethodPost, path: "/v1/txn", body: body}
	case 5:
		q = pick(u.Random, httpRequest{method: http.MethodDelete, path: "/v1/scan"},
			httpRequest{method: http.MethodDelete, path: q.path, header: []string{"If-None-Match", "*"}},
			httpRequest{method: http.MethodPost, path: q.path + "?append", body: value, header: []string{"If-Match", `"1"`}})
	default:
		q.method = http.MethodPost
		if u.world.Plan.Large {
			q.method = http.MethodPut
			q.body = u.padded(kv.ValueBytesMax + 1)
		}
	}

	r := u.begin(fmt.Sprintf("%s %s %v %.40s", q.method, q.path, q.header, q.body), false, nil)
	r.finish(caller.OfHTTP(u.send(q)))
	r.forbid("it is invalid")
}
