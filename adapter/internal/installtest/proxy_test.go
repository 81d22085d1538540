package installtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// A proxy is a module proxy that, like the public one, gets its answers from the go command. It takes our modules from
// the scratch repository, and all others from the machine's module cache.
type proxy struct {
	dir   string   // an empty directory, outside any module
	cache string   // the machine's module cache
	git   []string // the environment in which the go command finds the scratch repository
}

// escapedCapital matches how the protocol writes a capital letter.
var escapedCapital = regexp.MustCompile(`![a-z]`)

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	request := escapedCapital.ReplaceAllStringFunc(r.URL.Path[1:], func(s string) string { return strings.ToUpper(s[1:]) })
	name, file, _ := strings.Cut(request, "/@v/")
	kind := path.Ext(file)
	query := name + "@" + strings.TrimSuffix(file, kind)

	env := p.git
	if !strings.HasPrefix(name+"/", module+"/") {
		cached := filepath.Join(p.cache, "cache", "download", filepath.FromSlash(path.Clean(r.URL.Path)))
		if _, err := os.Stat(cached); err == nil || (kind != ".mod" && kind != ".zip") {
			http.ServeFile(w, r, cached)
			return
		}
		env = []string{"GOFLAGS="} // The go command adds the module to that cache, as it does for any test's dependency.
	}

	args := []string{"list", "-m", "-json", query}
	switch {
	case file == "list":
		args = []string{"list", "-m", "-json", "-versions", name}
	case kind == ".zip":
		args = []string{"mod", "download", "-json", query}
	}
	var answer struct {
		GoMod, Zip string
		Versions   []string
	}
	out, err := output(p.dir, env, "go", args...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &answer)
	}
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusNotFound)
	case file == "list":
		fmt.Fprintln(w, strings.Join(answer.Versions, "\n"))
	case kind == ".mod":
		http.ServeFile(w, r, answer.GoMod)
	case kind == ".zip":
		http.ServeFile(w, r, answer.Zip)
	default:
		fmt.Fprintln(w, out) // It has the Version and Time of an .info file.
	}
}
