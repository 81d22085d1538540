package simtest

import (
	"bytes"
	"errors"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"strings"

	"github.com/seaworthy-raft/seaworthy/internal/hunt"
)

var diagnosisPage = template.Must(template.New("diagnosis").Parse(`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:">
<link rel="icon" href="data:,">
<title>{{.Headline}}</title>
<style>
body { font: 100%/1.45 system-ui, sans-serif; max-width: 64rem; margin: 0 auto; padding: 1rem 1.25rem 3rem; }
h1 { font-size: 1.5rem; line-height: 1.2; overflow-wrap: anywhere; }
pre { font-size: .85rem; white-space: pre-wrap; overflow-wrap: anywhere; }
</style>
</head>
<body>
<h1>{{.Headline}}</h1>
<pre>{{.Rest}}</pre>
<p>{{.Origin}}</p>
</body>
</html>
`))

// keepDiagnosis replaces the summary and the report of a run whose state machine alone is to blame. Those that package
// campaign writes are about elections and faults, which have nothing to do with such a failure. diagnosis is what the test
// prints. keepDiagnosis returns a line to add to that, if it cannot write the files.
func keepDiagnosis(out *hunt.Outcome, diagnosis string) (problem string) {
	if out.Folder == "" {
		return ""
	}

	diagnosis = strings.TrimRight(diagnosis, "\n")
	origin := fmt.Sprintf("A simulated cluster has met this failure within %d operations, but the failure needs no cluster. "+
		"The other files in this directory describe that run.", out.Operations)
	headline, rest, _ := strings.Cut(diagnosis, "\n")
	var page bytes.Buffer
	err := errors.Join(
		diagnosisPage.Execute(&page, struct{ Headline, Rest, Origin string }{headline, rest, origin}),
		os.WriteFile(filepath.Join(out.Folder, "summary.txt"), []byte(diagnosis+"\n\n"+origin+"\n"), 0o644),
		os.WriteFile(filepath.Join(out.Folder, "report.html"), page.Bytes(), 0o644))
	if err != nil {
		return "\nthis report could not be written: " + err.Error()
	}
	return ""
}
