//go:build !(go1.27 && goexperiment.jsonv2)

package values

// isReference reports whether encoding/json is the implementation of Go 1.26.
const isReference = true

func referenceText(text []byte, _ any, _ bool) []byte { return text }

func referenceError(err error, _ any) error { return err }
