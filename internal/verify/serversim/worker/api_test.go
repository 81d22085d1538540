package worker

import (
	"strings"
	"testing"
)

func TestExportedFunctionsRecordTheirUse(t *testing.T) {
	const use, useError = `simprobe.Use("server.F");`, `defer simprobe.UseError(&simerr);`
	for source, want := range map[string]string{
		`func F() {}`:                    `func F() {` + use + `}`,
		`func F() error {}`:              `func F() (simerr error) {` + use + useError + `}`,
		`func F() (int, error) {}`:       `func F() (_ int, simerr error) {` + use + useError + `}`,
		`func F() (n int, _ error) {}`:   `func F() (n int, simerr error) {` + use + useError + `}`,
		`func F() (err error) {}`:        `func F() (err error) {` + use + `defer simprobe.UseError(&err);}`,
		`func (s *Server) Close() {}`:    `func (s *Server) Close() {simprobe.Use("server.Server.Close");}`,
		`func (l *loop) Apply() error{}`: `func (l *loop) Apply() error{}`,
	} {
		out, _, err := rewrite("server/p.go", []byte("package server\n"+source+"\n"), nil, "taken")
		must(t, err)
		if got := strings.Split(string(out), "\n")[1]; got != want {
			t.Errorf("%s becomes\n%s, want\n%s", source, got, want)
		}
	}
}
