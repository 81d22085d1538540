package kvserver

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/seaworthy-raft/seaworthy/client"
)

// Only one membership change can be in progress, and none before a new leader has committed an entry. The client hides
// that by retrying.
func TestChangesOfMembersWaitForEachOther(t *testing.T) {
	urls, _ := start(t, 4, Options{})
	var all sync.WaitGroup
	for i := range 3 {
		all.Go(func() {
			cl, err := client.New(client.Config{Addresses: addressesOf(urls)})
			if err != nil {
				t.Error(err)
				return
			}
			for range 5 {
				path := fmt.Sprintf("/v1/members/%d", i+1)
				for _, how := range []string{"?demote", "?promote"} {
					_, err := cl.Call(t.Context(), "POST", path+how, nil)
					for err != nil && (errors.Is(err, client.ErrUnknown) || strings.Contains(err.Error(), "silent")) { // on a busy machine
						_, err = cl.Call(t.Context(), "POST", path+how, nil)
					}
					if err != nil {
						t.Error(how, err)
					}
				}
			}
		})
	}
	all.Wait()
}
