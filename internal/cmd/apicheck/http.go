package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// pathParameter matches a named segment of a route. Clients never see the name.
var pathParameter = regexp.MustCompile(`\{\w+\}`)

// httpAPI describes the routes and error codes in the openapi.yaml below dir. A test of kvserver keeps that file
// equal to what the server implements.
func httpAPI(dir string) (surface, error) {
	var data []byte
	err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
		if err == nil && filepath.Base(name) == "openapi.yaml" {
			if data, err = os.ReadFile(name); err == nil {
				return fs.SkipAll
			}
		}
		return err
	})
	if err != nil {
		return surface{}, err
	}
	if data == nil {
		return surface{}, fmt.Errorf("no openapi.yaml below %s", dir)
	}
	var spec struct {
		Paths      map[string]map[string]ignored
		Components struct {
			Schemas map[string]struct {
				Properties map[string]struct{ Enum []string }
			}
		}
	}
	if err := yaml.Unmarshal(data, &spec); err != nil {
		return surface{}, fmt.Errorf("openapi.yaml: %w", err)
	}
	var s surface
	for path, operations := range spec.Paths {
		if path == "/" {
			path = "/{$}" // the first release recorded the root as a pattern of net/http
		}
		for method := range operations {
			if slices.Contains([]string{"get", "head", "put", "post", "patch", "delete", "options"}, method) {
				s.add(strings.ToUpper(method)+" "+pathParameter.ReplaceAllString(path, "{}"), "route")
			}
		}
	}
	for _, code := range spec.Components.Schemas["Error"].Properties["code"].Enum {
		s.add(code, "error code")
	}
	return s, nil
}

// ignored accepts and discards any YAML value.
type ignored struct{}

func (*ignored) UnmarshalYAML(func(any) error) error { return nil }
