package resp

import (
	"bytes"
	"errors"
	"io"
	"os"
	"time"
)

// A graceful stop ends a busy connection with a last call: the guard receives input, but postpones its execution. A client
// that waits for replies then pauses. Its pipeline is complete, so it is executed and answered, and the connection closes. A
// client that keeps sending shares the connection among callers. The connection then closes without executing or answering
// the postponed commands, which such libraries send again. Neither client gets an error reply.

const (
	// lastCallPolls is the length of the pause in a last call. A client whose timeout expires during the pause disconnects,
	// and nothing is executed. The pause exceeds pauseTime, so that this holds for the common timeouts of 250 and 300 ms.
	lastCallPolls = pausePolls + 1
	// postponedBytesMax bounds the postponed input. Beyond it, the commands are refused.
	postponedBytesMax = 256 << 10
	// patientTimeMin is the shortest timeout of a stop that leaves the time to execute postponed commands.
	patientTimeMin = 4 * time.Second
)

// lastCall ends the connection, lets it execute its last pipeline, or begins a refusal. All earlier input must have been
// answered.
func (g *Guard) lastCall() {
	g.calledLast = true
	if !g.patient.Load() || g.in.Guest {
		g.refuse(whileStopped, len(g.out.Bytes))
		return
	}

	began := time.Now()
	g.in.from = io.MultiReader(&g.postponed, g.in.from)
	chunk := make([]byte, bufferMin)
	for silent := 0; silent < lastCallPolls; {
		n, err := 0, g.setDeadline(time.Time{})
		if err == nil {
			n, err = g.conn.Read(chunk)
		}
		g.postponed.Write(chunk[:n])

		broken := err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
		switch {
		case broken || g.released.Load() || g.postponed.Len() >= postponedBytesMax:
			g.refuse(whileStopped, len(g.out.Bytes))
			return
		case n == 0:
			silent++
		case time.Since(began) >= refuseTimeMax && n < len(chunk) && bytes.HasSuffix(chunk[:n], []byte("\n")):
			g.End()
			return
		default:
			silent = 0
		}
	}

	g.lastPipeline = true
}
