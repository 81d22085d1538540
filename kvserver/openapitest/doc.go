// Package openapitest checks that a client generated from ../openapi.yaml works against kvd, and that a service's
// document describes it. It is a separate module, so that the generator and the validator are no dependencies of
// seaworthy. ".ci/nightly openapi" generates the client and runs the tests.
package openapitest

//go:generate go tool oapi-codegen -config codegen.yaml ../openapi.yaml
