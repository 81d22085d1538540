package kvserver

import (
	"fmt"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

func TestMemberAddresses(t *testing.T) {
	t.Parallel()
	urls, _ := start(t, 1, Options{})
	ask := func(request string, id int, peers, clients string) string {
		return testkit.Ask(t, urls[0], request, nil, fmt.Sprintf(`{"id":%d,"address":%q,"client":%q}`, id, peers, clients))
	}
	for range 2 {
		wantPrefix(t, "adding, and repeating that", ask("POST /v1/members", 5, "127.0.0.1:1", "127.0.0.1:2"), "200")
	}
	for _, bad := range [][2]string{{"0.0.0.0:3", "127.0.0.1:4"}, {"127.0.0.1:3", ":4"}, {"127.0.0.1:99999", "127.0.0.1:4"},
		{"127.0.0.1:3", "a b:4"}, {"localhost:1", "127.0.0.1:4"}, {"127.0.0.1:3", "127.0.0.1:2"}, {"127.0.0.1:3", "127.0.0.1:3"}} {
		wantPrefix(t, fmt.Sprint("adding ", bad), ask("POST /v1/members", 3, bad[0], bad[1]), "400")
		wantPrefix(t, fmt.Sprint("updating to ", bad), ask("PUT /v1/members/1", 1, bad[0], bad[1]), "400")
	}
	wantPrefix(t, "a lower id", ask("POST /v1/members", 3, "127.0.0.1:3", "127.0.0.1:4"), "200")
	for range 2 {
		if got := ask("PUT /v1/members/3", 3, "127.0.0.1:5", "127.0.0.1:4"); !strings.Contains(got, `"id":3,"kind":"learner","address":"127.0.0.1:5"`) {
			t.Errorf("an update, and repeating that: %s", got)
		}
	}
	wantPrefix(t, "updating a stranger", ask("PUT /v1/members/4", 4, "127.0.0.1:7", "127.0.0.1:8"), "409")
	wantPrefix(t, "removing an id that is still free", testkit.Ask(t, urls[0], "DELETE /v1/members/4", nil, ""), "409")
}
