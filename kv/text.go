package kv

import "github.com/seaworthy-raft/seaworthy/internal/servicekit/kvapi"

// Text is the JSON form of a key or value: a []byte that implements encoding.TextMarshaler and TextUnmarshaler. Valid
// UTF-8 is a plain string. Other bytes, and text that itself starts with "base64:", are encoded as "base64:" followed by
// base64.
type Text = kvapi.Text
