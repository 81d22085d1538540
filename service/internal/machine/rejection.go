package machine

import "strings"

// Rejection is an error that an operation has returned. With the status Refused it is encoded as
//
//	reason ' ' fields '\n' message
type Rejection struct {
	Reason  string // its code in Service.Errors, or ""
	Fields  string // JSON on one line, or ""
	Message string
}

// fieldsBytesMax leaves room for the message, which is cut off at BytesMax.
const fieldsBytesMax = BytesMax / 2

// Encode returns the rejection as the results of Op.Run.
func (r Rejection) Encode() (Status, []byte) {
	if r.Reason == "" {
		return Rejected, []byte(r.Message)
	}
	if len(r.Fields) > fieldsBytesMax {
		r.Fields = ""
	}
	return Refused, []byte(r.Reason + " " + r.Fields + "\n" + r.Message)
}

// RejectionOf is the inverse of Encode. It returns false for any other status.
func RejectionOf(status Status, result []byte) (r Rejection, ok bool) {
	if status != Refused && status != Rejected {
		return r, false
	}
	if r.Message = string(result); status == Refused {
		r.Fields, r.Message, _ = strings.Cut(r.Message, "\n")
		r.Reason, r.Fields, _ = strings.Cut(r.Fields, " ")
	}
	return r, true
}
