package serviceload

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/serversim/plan"
	"github.com/seaworthy-raft/seaworthy/internal/servicekit/daemon"
	"github.com/seaworthy-raft/seaworthy/server"
)

// mountPath is the prefix under which a process serves Replica.HandlerFor, without a token.
const mountPath = "/app"

// userHeader names the user of a request to the application, whose sessions then belong to that user.
const userHeader = "User"

// application stands for the user's own HTTP server. It shares the replica's port, and so its faults.
type application struct {
	daemon.Instance
	tap *tap
}

// Serve implements daemon.Instance.
func (a application) Serve(running *server.Server, setup *daemon.Setup) (daemon.Frontend, error) {
	frontend, err := a.Instance.Serve(running, setup)
	own := frontend.HTTP
	mounted := http.StripPrefix(mountPath, a.tap.mounted)
	frontend.HTTP = http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if strings.HasPrefix(q.URL.Path, mountPath) {
			mounted.ServeHTTP(w, q)
		} else {
			own.ServeHTTP(w, q)
		}
	})
	return frontend, err
}

// useApplication makes a request through the mounted handler.
func (u *user) useApplication(ctx context.Context, slot int) {
	switch pick(u.Random, "write", "write", "read", "administer", "stream", "session") {
	case "session":
		u.useSessionOfAnother(ctx, slot)

	case "write":
		u.httpWrite(ctx, slot, u.newVariedWrite(), mountPath+"/v1/call/append")

	case "read":
		read := u.newRead()
		u.finish(read, u.result(u.Send(ctx, slot, http.MethodGet, mountPath+"/v1/call/read", "")))

	case "administer":
		path := mountPath + pick(u.Random, "/v1/backup", "/v1/status", "/metrics")
		if r, err := u.Send(ctx, slot, http.MethodGet, path, ""); err == nil && r.Status != http.StatusNotFound {
			u.world.Fail(plan.Authentication, fmt.Sprintf("%s has got status %d for %s", u.Name, r.Status, path))
		}

	case "stream":
		// An index beyond the log needs a quorum, like any new stream, but is then refused instead of lasting.
		path := mountPath + "/v1/streams/changes?from=4000000000000000000"
		r, err := u.Send(ctx, slot, http.MethodGet, path, "", "Accept", "text/event-stream")
		if err == nil && r.Status >= http.StatusInternalServerError {
			u.world.Fail(plan.Watches, fmt.Sprintf("%s has got status %d, after which a browser would not reconnect: %s",
				u.Name, r.Status, r.Body))
		}
	}
}

// useSessionOfAnother opens a session as one user, and sends a write in it as another, or as none. That must
// have no effect, also on the owner's next write.
func (u *user) useSessionOfAnother(ctx context.Context, slot int) {
	r, err := u.Send(ctx, slot, http.MethodPost, mountPath+"/v1/sessions", "", userHeader, "ada")
	var opened struct{ Session uint64 }
	if err != nil || r.Status != http.StatusOK || json.Unmarshal([]byte(r.Body), &opened) != nil {
		return // a fault has struck, or a member is an old build
	}

	const path = mountPath + "/v1/call/append"
	session := fmt.Sprint(opened.Session)
	thief := pick(u.Random, "eve", "")
	refusal := "session_unknown"
	if thief == "" {
		refusal = "forbidden"
	}
	u.httpWrite(ctx, slot, u.newWrite().expect(refusal), path, "Session", session, "Serial", "2", userHeader, thief)
	u.httpWrite(ctx, slot, u.newWrite(), path, "Session", session, "Serial", "1", userHeader, "ada")
}
