package machine

import (
	"bytes"
	"strings"
)

// Rejection is an error that an operation has returned. Its encoding depends on the status:
//
//	Rejected  message
//	Refused   reason ' ' fields '\n' message
//	Wrapping  wraps '\n' status, and then one of the above
type Rejection struct {
	Reason  string // its code in Service.Errors, or ""
	Fields  string // JSON on one line, or ""
	Message string
	Wraps   string // identifies the errors that it wraps, on one line, or is ""
}

// fieldsBytesMax leaves room for the message, which is cut off at BytesMax.
const fieldsBytesMax = BytesMax / 2

// Encode returns the rejection as the results of Op.Run.
func (r Rejection) Encode() (Status, []byte) {
	if len(r.Fields) > fieldsBytesMax {
		r.Fields = ""
	}
	status := Rejected
	text := r.Message
	if r.Reason != "" {
		status = Refused
		text = r.Reason + " " + r.Fields + "\n" + r.Message
	}

	if r.Wraps == "" {
		return status, []byte(text)
	}
	return Wrapping, []byte(r.Wraps + "\n" + string(rune(status)) + text)
}

// WithoutWraps returns the results of Op.Run as releases before revision 3 have them.
func WithoutWraps(status Status, result []byte) (Status, []byte) {
	if status != Wrapping {
		return status, result
	}
	_, rest, _ := bytes.Cut(result, []byte("\n"))
	if len(rest) == 0 {
		return Malformed, nil
	}
	return Status(rest[0]), rest[1:]
}

// RejectionOf is the inverse of Encode. It returns false for any other status.
func RejectionOf(status Status, result []byte) (r Rejection, ok bool) {
	if status == Wrapping {
		wraps, _, _ := bytes.Cut(result, []byte("\n"))
		r.Wraps = string(wraps)
		status, result = WithoutWraps(status, result)
	}
	if status != Refused && status != Rejected {
		return Rejection{}, false
	}

	r.Message = string(result)
	if status == Refused {
		r.Fields, r.Message, _ = strings.Cut(r.Message, "\n")
		r.Reason, r.Fields, _ = strings.Cut(r.Fields, " ")
	}
	return r, true
}
