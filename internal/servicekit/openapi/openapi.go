// Package openapi describes a service of package service as an OpenAPI 3.1 document. Replicas serve it, and kvctl reads
// it.
package openapi

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// Path is where a replica serves the document.
const Path = "/v1/openapi.json"

// The tags of operations.
const (
	Command = "command"
	Query   = "query"
	Stream  = "stream"
)

// Service is what a document describes.
type Service struct {
	Name    string
	Version uint32
	// JSON is false if arguments and results have another codec.
	JSON bool
	Ops  map[string]Op
	// Streams has the type of each stream's events, and Errors that of each error's fields, or nil.
	Streams, Errors map[string]reflect.Type
}

// Op is a command or a query.
type Op struct {
	Read             bool
	Since            uint32
	Argument, Result reflect.Type
}

// Document is the part of OpenAPI that a service needs.
type Document struct {
	OpenAPI string `json:"openapi"`
	Info    struct {
		Title   string `json:"title"`
		Version string `json:"version"`
	} `json:"info"`
	Security   []map[string][]string            `json:"security"`
	Paths      map[string]map[string]*Operation `json:"paths"`
	Components struct {
		Schemas         map[string]*Schema           `json:"schemas"`
		SecuritySchemes map[string]map[string]string `json:"securitySchemes"`
	} `json:"components"`
	// Errors has the schema of the fields that come with each reason of a rejection.
	Errors map[string]*Schema `json:"x-errors,omitempty"`
}

// Operation is one method of one path.
type Operation struct {
	ID          string          `json:"operationId"`
	Tags        []string        `json:"tags"`
	Description string          `json:"description,omitempty"`
	Parameters  []Parameter     `json:"parameters,omitempty"`
	Request     *Body           `json:"requestBody,omitempty"`
	Responses   map[string]Body `json:"responses"`
	Since       uint32          `json:"x-since,omitempty"`
	Event       *Schema         `json:"x-event,omitempty"` // of a stream
}

// Parameter is a parameter in the URL or in a header. A response's header has only a description and a schema.
type Parameter struct {
	Name        string  `json:"name,omitempty"`
	In          string  `json:"in,omitempty"`
	Description string  `json:"description"`
	Schema      *Schema `json:"schema"`
}

// Body is a request's body or a response.
type Body struct {
	Description string               `json:"description"`
	Headers     map[string]Parameter `json:"headers,omitempty"`
	Content     map[string]Media     `json:"content,omitempty"`
}

// Media is a body in one content type.
type Media struct {
	Schema *Schema `json:"schema"`
}

const jsonType = "application/json"

// JSON returns the schema of a body, or nil if it is not JSON.
func (b *Body) JSON() *Schema {
	if b == nil {
		return nil
	}
	return b.Content[jsonType].Schema
}

func jsonBody(description string, s *Schema) Body {
	return Body{Description: description, Content: map[string]Media{jsonType: {s}}}
}

func object(properties map[string]*Schema, required ...string) *Schema {
	return &Schema{Type: "object", Properties: properties, Required: required}
}

var (
	text   = &Schema{Type: "string"}
	number = &Schema{Type: "integer", Format: "uint64", Minimum: new(0)}

	commandParameters = []Parameter{
		{"Session", "header", "From POST /v1/sessions. Only a command with a session may be repeated.", number},
		{"Serial", "header", "Starts at 1, and grows with each new command of the session.", number},
	}
	queryParameters = []Parameter{
		{"consistency", "query", "The default is linearizable.", &Schema{Type: "string", Enum: []string{"linearizable", "lease", "stale"}}},
		{"max_age", "query", "A duration, such as 2s. A stale query that may be older becomes linearizable.", text},
		{"wait", "query", "A duration, such as 30s, for which to wait until the answer changes.", text},
		{"tag", "query", "With wait: the Tag of the answer that the client has.", text},
	}
	streamParameters = []Parameter{
		{"from", "query", "The log index of the first entry. The default is now.", number},
		{"wait", "query", "A duration, such as 10s, for which a long poll waits for an event.", text},
	}
)

// errorName is a component that no Go type can have.
const errorName = "seaworthy.Error"

// Describe returns the document of a service.
func Describe(service Service) *Document {
	s := &schemas{map[string]*Schema{}, map[reflect.Type]string{}}
	d := &Document{OpenAPI: "3.1.0", Security: []map[string][]string{{"token": {}}, {}},
		Paths: map[string]map[string]*Operation{}, Errors: map[string]*Schema{}}
	d.Info.Title, d.Info.Version = service.Name, fmt.Sprint(service.Version)
	d.Components.Schemas = s.components
	d.Components.SecuritySchemes = map[string]map[string]string{"token": {"type": "http", "scheme": "bearer"}}
	failure := jsonBody("An error. The operation's own errors have status 422 and the code rejected.", &Schema{Ref: refPrefix + errorName})
	body := func(description string, t reflect.Type) Body {
		if service.JSON {
			return jsonBody(description, s.of(t))
		}
		return Body{Description: fmt.Sprint(description, " It is a ", t, " in the service's own encoding."),
			Content: map[string]Media{"application/octet-stream": {&Schema{Type: "string", Format: "binary"}}}}
	}

	for _, name := range slices.Sorted(maps.Keys(service.Ops)) {
		op := service.Ops[name]
		argument := body("The argument. In JSON, an empty body is the zero value, and an unknown field is refused.", op.Argument)
		result := body("The result.", op.Result)
		result.Headers = map[string]Parameter{"Index": {Description: "The log index of the command, or of the state that has answered.", Schema: number}}
		o := &Operation{ID: name, Tags: []string{Command}, Since: op.Since, Parameters: commandParameters, Request: &argument,
			Responses: map[string]Body{"200": result, "default": failure}}
		if op.Read {
			o.Tags, o.Parameters = []string{Query}, queryParameters
			result.Headers["Tag"] = Parameter{Description: "Identifies the answer, for a later wait.", Schema: text}
			o.Responses["204"] = Body{Description: "The answer has not changed by the end of the wait."}
		}
		d.Paths["/v1/call/"+name] = map[string]*Operation{"post": o}
	}
	for _, name := range slices.Sorted(maps.Keys(service.Streams)) {
		event := s.of(service.Streams[name])
		entry := object(map[string]*Schema{"index": number, "events": {Type: "array", Items: event}}, "index", "events")
		events := jsonBody("The events of each entry, and the index to resume from. As a server-sent event, an entry has its "+
			"index as the id, and its array of events as the data.",
			object(map[string]*Schema{"entries": {Type: "array", Items: entry}, "next": number}, "entries", "next"))
		events.Content["text/event-stream"] = Media{text}
		d.Paths["/v1/streams/"+name] = map[string]*Operation{"get": {ID: "watch." + name, Tags: []string{Stream}, Event: event,
			Parameters: streamParameters, Responses: map[string]Body{"200": events, "default": failure}}}
	}
	d.Paths["/v1/sessions"] = map[string]*Operation{"post": {ID: "session.open", Tags: []string{"session"},
		Responses: map[string]Body{"200": jsonBody("A new session.", object(map[string]*Schema{"session": number}, "session")),
			"default": failure}}}

	fields := &Schema{Description: "The fields of the error that reason names; see x-errors."}
	reasons := slices.Sorted(maps.Keys(service.Errors))
	for _, reason := range reasons {
		d.Errors[reason] = object(nil)
		if service.Errors[reason] != nil {
			d.Errors[reason] = s.of(service.Errors[reason])
			fields.AnyOf = append(fields.AnyOf, d.Errors[reason])
		}
	}
	s.components[errorName] = object(map[string]*Schema{"code": text, "message": text, "leader": text, "oldest": number,
		"applied": {Type: "string", Enum: []string{"no", "unknown"}, Description: "Whether the request may have taken effect."},
		"reason":  {Type: "string", Enum: reasons}, "fields": fields}, "code", "message", "applied")
	return d
}
