package openapitest

import (
	"bytes"
	"net"
	"strings"
	"testing"
)

const binary = "application/octet-stream"

// The generated client can use every operation.
func TestGeneratedClient(t *testing.T) {
	kvd := buildKvd(t)
	alone, three := startCluster(t, kvd, 1)[0], startCluster(t, kvd, 3)
	v := newValidator(t, append(three, alone)...)
	c := must(NewClientWithResponses(alone, WithHTTPClient(v)))
	for _, use := range []func(*testing.T, *ClientWithResponses){keys, ranges, transactions, sessions, cluster, monitoring, riot} {
		use(t, c)
	}
	repair(t, v, three)
	for operation := range v.unused {
		t.Errorf("%s has never succeeded", operation)
	}
}

func must[T any](response T, err error) T {
	if err != nil {
		panic(err)
	}
	return response
}

func want[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%v, want %v", got, want)
	}
}

func put(t *testing.T, c *ClientWithResponses, key, value string, params PutKeyParams) *PutKeyResponse {
	return must(c.PutKeyWithBodyWithResponse(t.Context(), key, &params, binary, strings.NewReader(value)))
}

func keys(t *testing.T, c *ClientWithResponses) {
	ctx := t.Context()
	const key = "ships/a b?%é"
	first := put(t, c, key, "Fram\xff", PutKeyParams{IfNoneMatch: new("*"), Ttl: new("1h")})
	want(t, first.JSON200.Version, 1)
	got := must(c.GetKeyWithResponse(ctx, key, &GetKeyParams{Consistency: new(Stale), MaxAge: new("1m")}))
	want(t, string(got.Body), "Fram\xff")
	want(t, *got.Headers200.TtlMs > 0, true)
	want(t, must(c.HeadKeyWithResponse(ctx, key, &HeadKeyParams{})).HTTPResponse.ContentLength, 5)
	want(t, must(c.GetKeyWithResponse(ctx, key, &GetKeyParams{IfNoneMatch: got.Headers200.ETag})).StatusCode(), 304)
	want(t, put(t, c, key, "Gjoa", PutKeyParams{IfMatch: first.Headers200.ETag}).JSON200.Version, 2)
	conflict := put(t, c, key, "Maud", PutKeyParams{IfMatch: first.Headers200.ETag}).JSON412
	want(t, string(conflict.Code)+" "+string(conflict.Applied)+" "+*conflict.Value, "conflict no Gjoa")

	update := func(key, body string, params UpdateKeyParams) *Written {
		return must(c.UpdateKeyWithBodyWithResponse(ctx, key, &params, binary, strings.NewReader(body))).JSON200
	}
	want(t, update(key, "!", UpdateKeyParams{Append: new(true)}).Version, 3)
	want(t, *update("n", "", UpdateKeyParams{Append: new(false), Increment: new(int64(-3))}).Number, -3)
	want(t, update("n", "", UpdateKeyParams{Ttl: new("1h")}).Version, 5)
	want(t, must(c.DeleteKeyWithResponse(ctx, key, &DeleteKeyParams{})).JSON200.Version, 6)
	want(t, must(c.GetKeyWithResponse(ctx, key, &GetKeyParams{})).JSON404.Code, "not_found")

	get := []byte{1, 1, 0, 1, 'n'} // version, OpGet, flags, and the key with its length
	reply := must(c.ExecuteWithBodyWithResponse(ctx, &ExecuteParams{}, binary, bytes.NewReader(get)))
	want(t, bytes.Contains(reply.Body, []byte("-3")), true)

	batch := append([]byte{0, 1, 0, 16, 0, 0, 0, byte(len(get))}, get...) // the format, 4,096 ms, no query, and the command
	answers := must(c.ExecuteBatchWithBodyWithResponse(ctx, binary, bytes.NewReader(batch)))
	want(t, bytes.HasSuffix(answers.Body, reply.Body), true)
}

func ranges(t *testing.T, c *ClientWithResponses) {
	ctx := t.Context()
	put(t, c, "crew/a", "Nansen", PutKeyParams{})
	put(t, c, "crew/b", "Sverdrup", PutKeyParams{})
	page := must(c.ScanWithResponse(ctx, &ScanParams{Prefix: new("crew/"), Limit: new(1), Reverse: new(true), Keys: new(false)}))
	want(t, page.JSON200.Items[0].Key+" "+*page.JSON200.Items[0].Value, "crew/b Sverdrup")
	want(t, page.JSON200.More, true)
	want(t, *must(c.DeleteRangeWithResponse(ctx, &DeleteRangeParams{Start: new("crew/"), End: new("crew0")})).JSON200.Count, 2)
	changes := must(c.WatchWithResponse(ctx, &WatchParams{Key: new("crew/a"), From: new(*page.Headers200.Index + 1), Wait: new("1m")}))
	want(t, *changes.JSON200.Changes[0].Gone, Deleted)
}

func transactions(t *testing.T, c *ClientWithResponses) {
	ctx := t.Context()
	txn := Transaction{If: &[]Condition{{Key: "a", Exists: new(false)}}, Read: &[]Text{"n", "a"},
		Write: &[]Write{{Key: "a", Put: new("x"), Ttl: new("1h")}, {Key: "n", Delete: new(true)}}}
	want(t, *must(c.TransactWithResponse(ctx, &TransactParams{}, txn)).JSON200.Items[0].Value, "-3")
	want(t, must(c.TransactWithResponse(ctx, &TransactParams{}, txn)).JSON412.Code, "conflict")

	id := must(c.OpenTxnWithResponse(ctx)).JSON200.Txn
	want(t, string(must(c.TxnGetKeyWithResponse(ctx, id, "a", &TxnGetKeyParams{})).Body), "x")
	must(c.TxnPutKeyWithBodyWithResponse(ctx, id, "b/c", &TxnPutKeyParams{}, binary, strings.NewReader("y")))
	must(c.TxnDeleteKeyWithResponse(ctx, id, "a"))
	must(c.CommitTxnWithResponse(ctx, id, &CommitTxnParams{}))
	want(t, string(must(c.GetKeyWithResponse(ctx, "b/c", &GetKeyParams{})).Body), "y")
	want(t, must(c.AbortTxnWithResponse(ctx, id)).JSONDefault.Code, "no_txn")
	must(c.AbortTxnWithResponse(ctx, must(c.OpenTxnWithResponse(ctx)).JSON200.Txn))
}

func sessions(t *testing.T, c *ClientWithResponses) {
	session := must(c.OpenSessionWithResponse(t.Context())).JSON200.Session
	once := PutKeyParams{Session: &session, Serial: new(int64(1))}
	want(t, put(t, c, "once", "x", once).JSON200.Version, put(t, c, "once", "x", once).JSON200.Version)
	must(c.CloseSessionWithResponse(t.Context(), session))
	want(t, put(t, c, "once", "x", once).JSONDefault.Code, "session_unknown")
}

// cluster adds a member that never starts, and so stays a learner.
func cluster(t *testing.T, c *ClientWithResponses) {
	ctx, at := t.Context(), freeAddresses(t, 3)
	want(t, must(c.GetLeaderWithResponse(ctx)).JSON200.Id, 1)
	want(t, must(c.TransferLeadershipWithResponse(ctx, &TransferLeadershipParams{To: new(int64(1))})).JSON200.Id, 1)
	must(c.AddMemberWithResponse(ctx, Member{Id: 2, Kind: new(Learner), Address: at[0], Client: at[1]}))
	must(c.UpdateMemberWithResponse(ctx, 2, Addresses{Address: at[2], Client: at[1]}))
	want(t, must(c.ListMembersWithResponse(ctx)).JSON200.Members[1].Address, at[2])
	must(c.ChangeMemberWithResponse(ctx, 2, &ChangeMemberParams{Demote: new(true)}))
	want(t, must(c.GetStatusWithResponse(ctx, &GetStatusParams{Activity: new(true)})).JSON200.Role, "leader")
	want(t, must(c.GetClusterWithResponse(ctx, nil)).JSON200.Replicas[1].Error != nil, true)
	want(t, len(must(c.RemoveMemberWithResponse(ctx, 2)).JSON200.Members), 1)
	want(t, must(c.TakeSnapshotWithResponse(ctx)).JSON200.Index > 0, true)
	want(t, bytes.Contains(must(c.GetBackupWithResponse(ctx)).Body, []byte("seaworthy_backup")), true)
}

// repair needs three replicas: a follower, and a quorum without it. It tries each in turn, because the leader refuses.
func repair(t *testing.T, v *validator, urls []string) {
	id := int64(0)
	eventually(t, "no replica can be repaired", func() bool {
		id = id%int64(len(urls)) + 1
		c := must(NewClientWithResponses(urls[id-1], WithHTTPClient(v)))
		repaired := must(c.RepairMemberWithResponse(t.Context(), id)).JSON200
		if repaired != nil {
			want(t, repaired.Replica, id)
			want(t, repaired.Verified > 0, true)
		}
		return repaired != nil
	})
}

func monitoring(t *testing.T, c *ClientWithResponses) {
	ctx := t.Context()
	must(c.CheckLiveWithResponse(ctx))
	must(c.CheckReadyWithResponse(ctx))
	must(c.GetMetricsWithResponse(ctx))
	must(c.GetStatusPageWithResponse(ctx))
	must(c.StreamStatusWithResponse(ctx))
}

func riot(t *testing.T, c *ClientWithResponses) {
	ctx := t.Context()
	must(c.RiotSetWithBodyWithResponse(ctx, &RiotSetParams{Key: "r"}, binary, strings.NewReader("x")))
	want(t, string(must(c.RiotGetWithResponse(ctx, &RiotGetParams{Key: "r", Qs: new(0)})).Body), "x")
	must(c.RiotDeleteWithResponse(ctx, &RiotDeleteParams{Key: "r"}))
	want(t, must(c.RiotGetWithResponse(ctx, &RiotGetParams{Key: "r"})).JSONDefault.ErrCode, 40004)

	must(c.RiotCreateBucketWithBodyWithResponse(ctx, nil, binary, strings.NewReader("hold")))
	must(c.RiotBucketSetWithBodyWithResponse(ctx, "hold", "k", nil, binary, strings.NewReader("x")))
	want(t, must(c.RiotBucketGetWithResponse(ctx, "hold", "k", nil)).JSON200.Data, "x")
	must(c.RiotGetBucketWithResponse(ctx, "hold", nil))
	must(c.RiotBucketDeleteWithResponse(ctx, "hold", "k", nil))
	must(c.RiotDeleteBucketWithResponse(ctx, "hold", nil))

	want(t, must(c.RiotQueryWithResponse(ctx, "status")).JSON200.Results, "Leader")
	at := freeAddresses(t, 2)
	ip, port, _ := net.SplitHostPort(at[0])
	member := RiotMember{Ip: ip, Port: port, Id: new(int64(3)), Client: &at[1]}
	want(t, must(c.RiotJoinWithResponse(ctx, member)).JSON200.Error, 0)
	want(t, must(c.RiotRemoveWithResponse(ctx, member)).JSON200.Error, 0)
}
