// Package openapitest checks that a client generated from ../openapi.yaml works against kvd. It is a separate module,
// so that the generator is no dependency of seaworthy. "make openapi" generates the client and runs the test.
package openapitest

//go:generate go tool oapi-codegen -config codegen.yaml ../openapi.yaml
