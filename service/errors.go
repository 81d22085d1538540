package service

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/servicekit/node"
	"github.com/seaworthy-raft/seaworthy/service/internal/machine"
	"github.com/seaworthy-raft/seaworthy/service/internal/values"
)

// Rejection is the error that a command or a query has returned. Its text crosses the network. If it is or wraps one of
// [Service].Errors, so do its code and fields, and errors.As and errors.Is find that error in the Rejection.
type Rejection struct {
	Message string
	// Reason is the error's code in Service.Errors, or "".
	Reason string

	// The tags let a Rejection be part of a result or of the state.
	fields string `json:"-"` // JSON
	wraps  string `json:"-"` // the textID of some wrapped errors; see wrapsOf
	typed  error  `json:"-"`
}

// Error returns Message.
func (r *Rejection) Error() string { return r.Message }

// Unwrap returns the error that Reason stands for, or nil if this build does not know it.
func (r *Rejection) Unwrap() error { return r.typed }

// Is makes errors.Is match the service's own error values, by their text. It finds each of the first 128 errors that
// the operation has wrapped, if its text is part of Message; any other needs a code in [Service].Errors. It also matches
// a text that stands between colons in Message, even if the operation has only quoted it.
func (r *Rejection) Is(target error) bool {
	if describesCall(target) {
		return false
	}
	text := target.Error()
	return isBetweenColons(text, r.Message) || slices.Contains(strings.Fields(r.wraps), textID(text))
}

func isBetweenColons(text, message string) bool {
	return strings.Contains(": "+message+": ", ": "+text+": ")
}

// wrapsHeader carries Rejection.wraps; see docs/reference/formats.md.
const wrapsHeader = "Wraps"

// wrapsMax bounds the errors that wrapsOf examines. Each costs a search of the message at every replica, and a word in
// wrapsHeader, which proxies limit to a few KiB.
const wrapsMax = 128

// textID identifies the text of an error.
func textID(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// wrapsOf returns Rejection.wraps for an error with this message. It leaves out the errors whose text the message does
// not show, because that text may be secret, and those that clients find between colons.
func wrapsOf(err error, message string) string {
	var ids []string
	for _, cause := range appendCauses(nil, err, wrapsMax) {
		text := textOf(cause)
		if !strings.Contains(message, text) || isBetweenColons(text, message) {
			continue
		}
		if !slices.Contains(ids, textID(text)) {
			ids = append(ids, textID(text))
		}
	}
	return strings.Join(ids, " ")
}

// appendCauses appends the errors within err in the order of errors.Is, until found has limit elements.
func appendCauses(found []error, err error, limit int) []error {
	for _, cause := range causesOf(err) {
		if cause != nil && len(found) < limit {
			found = appendCauses(append(found, cause), cause, limit)
		}
	}
	return found
}

// causesOf returns the errors that err wraps directly, which may be nil. Like textOf, it survives a nil pointer.
func causesOf(err error) []error {
	defer func() { _ = recover() }()
	switch err := err.(type) {
	case interface{ Unwrap() error }:
		return []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		return err.Unwrap()
	}
	return nil
}

// textOf survives a nil pointer in an error, as package fmt does. A panic would halt every replica.
func textOf(err error) string {
	defer func() { _ = recover() }()
	return err.Error()
}

// describesCall reports whether an error must never match a rejection, whose message may quote a client.
func describesCall(err error) bool {
	return err == ErrUnknown || err == context.Canceled || err == context.DeadlineExceeded
}

// response returns the rejection as clients receive it over HTTP.
func (r *Rejection) response() *node.Error {
	e := node.NewError(codeRejected, r.Message)
	e.Reason, e.Fields = r.Reason, json.RawMessage(r.fields)
	e.Wraps = r.wraps
	return node.WithStatus(e, http.StatusUnprocessableEntity)
}

// rejectionIn is the inverse of response.
func rejectionIn(e *node.Error) *Rejection {
	return &Rejection{Message: e.Message, Reason: e.Reason, fields: string(e.Fields), wraps: e.Wraps}
}

// errorType returns the struct type for which a value of Service.Errors stands, or nil if it stands for itself.
func errorType(declared error) reflect.Type {
	if v := reflect.Indirect(reflect.ValueOf(declared)); v.Kind() == reflect.Struct && v.IsZero() {
		return v.Type()
	}
	return nil
}

// errorCodes is Service.Errors.
type errorCodes map[string]error

func (c errorCodes) types() map[string]reflect.Type {
	types := map[string]reflect.Type{}
	for code, declared := range c {
		types[code] = errorType(declared)
	}
	return types
}

// check returns the mistakes in Service.Errors.
func (c errorCodes) check() (errs []error) {
	codes := slices.Sorted(maps.Keys(c))
	for i, code := range codes {
		var err error
		declared := c[code]
		switch t := errorType(declared); {
		case !validName.MatchString(code):
			err = errors.New("the code " + nameRule)
		case !reflect.Indirect(reflect.ValueOf(declared)).IsValid():
			err = errors.New("the error is nil; declare a type as &T{}")
		case describesCall(declared):
			err = errors.New("that error describes a call, so an operation needs one of its own")
		case t == nil && !reflect.ValueOf(declared).Comparable():
			err = errors.New("the value cannot be compared; declare a type by its zero value")
		case slices.ContainsFunc(codes[:i], func(other string) bool { return standsFor(c[other], declared) }):
			err = errors.New("another code stands for that error too")
		case t != nil:
			err = cmp.Or(values.CheckJSON(t, false), values.CheckEmbedding(t, false))
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("service: Errors[%q]: %w", code, err))
		}
	}
	return errs
}

// standsFor reports whether a value of Service.Errors stands for err itself, regardless of what err wraps.
func standsFor(declared, err error) bool {
	v := reflect.ValueOf(err)
	if t := errorType(declared); t != nil {
		return reflect.Indirect(v).IsValid() && reflect.Indirect(v).Type() == t
	}
	return v.Comparable() && err == declared
}

// encode returns the results of Op.Run for an error of an operation.
func (c errorCodes) encode(err error) (machine.Status, []byte) {
	r := machine.Rejection{Message: err.Error()}
	r.Wraps = wrapsOf(err, r.Message)
	if code, found := c.find(err); found != nil {
		r.Reason = code
		if errorType(c[code]) != nil {
			// Without fields, clients still get the code and the text.
			text, _ := values.MarshalFields(reflect.Indirect(reflect.ValueOf(found)))
			r.Fields = string(text)
		}
	}
	return r.Encode()
}

// find returns the first declared error in err's tree, in the order of errors.As.
func (c errorCodes) find(err error) (code string, found error) {
	if err == nil || len(c) == 0 {
		return "", nil
	}
	for _, code := range slices.Sorted(maps.Keys(c)) {
		if standsFor(c[code], err) {
			return code, err
		}
	}
	for _, cause := range causesOf(err) {
		code, found = c.find(cause)
		if found != nil {
			return code, found
		}
	}
	return "", nil
}

// decode gives a rejection the error that its code stands for, and returns err.
func (c errorCodes) decode(err error) error {
	r, ok := err.(*Rejection)
	if !ok {
		return err
	}
	declared := c[r.Reason]
	t := errorType(declared)
	if t == nil {
		r.typed = declared
		return r
	}
	if v := reflect.New(t); json.Unmarshal([]byte(r.fields), v.Interface()) == nil {
		if reflect.TypeOf(declared) == t {
			v = v.Elem()
		}
		r.typed, _ = reflect.TypeAssert[error](v)
	}
	return r
}
