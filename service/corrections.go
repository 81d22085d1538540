package service

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/failover"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// correctedType is the media type of a result together with the plain values in it that JSON has changed, such as a
// string that is not valid UTF-8. Only a client that accepts it receives it; see docs/reference/formats.md.
const correctedType = "application/vnd.seaworthy.corrected+json"

// acceptCorrections returns the header of a call.
func acceptCorrections() http.Header { return http.Header{"Accept": {correctedType + ", */*"}} }

// writeResult responds with an encoded result. A write fails only if the client has disconnected.
func (r *Replica) writeResult(w http.ResponseWriter, accept string, result []byte) {
	w.Header().Set("Content-Type", r.contentType)
	if r.contentType != jsonType {
		_, _ = w.Write(result)
		return
	}

	text, corrections := values.CutResult(result)
	if len(corrections) > 0 {
		w.Header().Add("Vary", "Accept")
		if strings.Contains(accept, correctedType) {
			w.Header().Set("Content-Type", correctedType)
			text = fmt.Appendf(nil, `{"result":%s,"corrections":%s}`, text, corrections)
		}
	}
	_, _ = w.Write(text)
	_, _ = io.WriteString(w, "\n")
}

// readResult is the inverse of writeResult.
func readResult(a failover.Answer) []byte {
	var body struct{ Result, Corrections json.RawMessage }
	if !strings.HasPrefix(a.Header.Get("Content-Type"), correctedType) || json.Unmarshal(a.Body, &body) != nil {
		return a.Body // the caller reports a malformed one
	}
	return values.JoinResult(body.Result, body.Corrections)
}
