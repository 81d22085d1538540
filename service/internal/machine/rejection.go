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

// RejectionOf is the inverse of Encode. It returns false for any other status.
func RejectionOf(status Status, result []byte) (r Rejection, ok bool) {
	if status == Wrapping {
		wraps, rest, _ := bytes.Cut(result, []byte("\n"))
		if len(rest) == 0 {
			return Rejection{}, false
		}
		r.Wraps = string(wraps)
		status = Status(rest[0])
		result = rest[1:]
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
