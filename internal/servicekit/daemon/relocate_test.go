package daemon

import (
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/core"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/server"
)

func TestCheckMove(t *testing.T) {
	// An early release has accepted the wildcard.
	members := &core.Configuration{Members: []core.Member{{ID: 1, Address: "a:1 :2"}, {ID: 2, Address: "b:1 b:2"}}}
	for settings, valid := range map[string]bool{
		"1=a:1,a:2":           true,
		"1=c:1,:2":            true,
		"1=b:1,b:2":           true,
		"1=b:1,b:2 2=a:1,a:2": true,
		"1=c:1,c:2 3=c:1,c:2": true,
		"1=a:1,a:2,":          false,
		"1=a:1,,a:2":          false,
		"1=a:1,a:80000":       false,
		"1=a:1,10.0.0:2":      false,
		"1=a:1,0.0.0.0:3":     false,
		"1=a:1,a:1":           false,
		"1=a:1,b:2":           false,
		"1=b:1,a:2 2=b:1,b:2": false,
	} {
		var given []core.Member
		for text := range strings.FieldsSeq(settings) {
			m, err := parseMember(text)
			if err != nil {
				t.Fatal(err)
			}
			given = append(given, m)
		}
		self := node.Member{ID: 1}
		self.Address, self.Client = server.SplitAddress(given[0].Address)
		if err := checkMove(self, given, members); (err == nil) != valid {
			t.Errorf("%s: %v", settings, err)
		}
	}
}
