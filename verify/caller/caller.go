// Package caller has what the clients of nemesis and of the server simulation share.
//
// An [Outcome] is what the answer to a write claims about its effect, on each protocol. The workloads record these claims,
// and their judges check them.
//
// In a [Contest], clients contend for a native lock and for one built from Redis commands. A [Ledger] checks mutual
// exclusion and the order of fencing tokens.
package caller

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/seaworthy-raft/seaworthy/client"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
)

// An Outcome is what an answer claims about a write.
type Outcome int

// The outcomes of a write.
const (
	Unknown      Outcome = iota // it may take effect, now or later
	Acknowledged                // it has taken effect
	Refused                     // it never takes effect
)

// OfError returns the outcome of a call of the Go client.
func OfError(err error) Outcome {
	switch {
	case err == nil:
		return Acknowledged
	case errors.Is(err, client.ErrUnknown):
		return Unknown
	}
	return Refused
}

// OfRedis returns the outcome that a reply of a respclient.Conn claims, and the reply.
func OfRedis(reply string) (Outcome, string) {
	switch {
	case reply == respclient.Lost, strings.HasPrefix(reply, "-UNKNOWN"):
		return Unknown, reply
	case reply == "*-1", reply == respclient.Nil, strings.HasPrefix(reply, "-"):
		return Refused, reply
	}
	return Acknowledged, reply
}

// OfHTTP returns the outcome of an HTTP request, and its answer as text.
func OfHTTP(r *Response, err error) (Outcome, string) {
	var failure client.Error
	switch {
	case err != nil:
		return Unknown, err.Error()
	case r.Status/100 == 2:
		return Acknowledged, r.String()
	case json.Unmarshal([]byte(r.Body), &failure) == nil && failure.Applied == "no":
		return Refused, r.String()
	}
	return Unknown, r.String()
}

// Response is a complete HTTP response.
type Response struct {
	Status int
	Header http.Header
	Body   string
}

func (r *Response) String() string { return fmt.Sprint(r.Status, " ", strings.TrimSpace(r.Body)) }

// Milliseconds returns the duration in a header, but at most limit. It is zero if the header is missing.
func (r *Response) Milliseconds(name string, limit time.Duration) time.Duration {
	n, _ := strconv.ParseInt(r.Header.Get(name), 10, 64)
	return time.Duration(min(n, limit.Milliseconds())) * time.Millisecond
}
