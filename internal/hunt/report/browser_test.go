package report_test

import (
	"context"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/sim"
)

// hands operates the page as a reader would, and records the results.
const hands = `<script>
(() => {
  const seen = [], get = (id) => document.getElementById(id), step = () => Number(get("step").textContent);
  const press = (key, target = document.body) => target.dispatchEvent(new KeyboardEvent("keydown", { key, bubbles: true, cancelable: true }));
  const say = (what, holds) => seen.push((holds ? "yes: " : "NO: ") + what);
  const end = DATA_STEP;
  say("the page opens at the violation, or at the step that its address names", step() === (location.hash ? 900 : end));
  say("its line is in sight", document.querySelectorAll("#rows .chosen").length === 1);
  press("v");
  say("v goes to the violation", step() === end && location.hash === "#step=" + end);
  press("ArrowLeft");
  const before = step();
  say("the left key goes back", before < end);
  press("ArrowRight");
  say("the right key goes on", step() > before);
  press("p");
  const turn = step();
  press("p");
  say("p goes from turn to turn", step() < turn);
  press("n");
  say("n goes back", step() === turn);
  press("v");
  say("the logs are shown", get("log").querySelectorAll("td.committed").length > 0);
  say("a line is chosen", document.querySelectorAll("#rows .chosen").length === 1 && get("event").textContent.includes("Step " + end));
  const lines = parseFloat(get("rows").style.height);
  get("search").value = "AppendEntries";
  get("filter").dispatchEvent(new Event("input"));
  const all = [...document.querySelectorAll("#rows div")];
  say("the filter leaves only what fits", parseFloat(get("rows").style.height) < lines && all.length > 3 && all.every((l) => /AppendEntries|✗/.test(l.textContent)));
  say("messages are arrows", document.querySelectorAll("#rows path.way").length > 0);
  press("v", get("search"));
  say("nothing is wider than the window, " + innerWidth, document.documentElement.scrollWidth <= innerWidth);
  say("names stay text", document.title.startsWith("seed ") && document.images.length === 0);
  parent.postMessage(seen.join("\n") + "\n", "*");
})();
</script>`

// desk shows the page at phone and projector sizes, and collects the results.
const desk = `<!doctype html><pre id="seen"></pre>
<script>addEventListener("message", (e) => { document.getElementById("seen").textContent += e.data; });</script>
<iframe src="report.html#step=900" width="360" height="740"></iframe><iframe src="report.html" width="1920" height="1080"></iframe>`

var seenText = regexp.MustCompile(`(?s)<pre id="seen">(.*?)</pre>`)

// TestInABrowser: everything that needs scripts works, with the keyboard alone, on a phone and on a projector.
func TestInABrowser(t *testing.T) {
	testsize.VerySlow(t)
	i := slices.IndexFunc(browsers, func(name string) bool { _, err := exec.LookPath(name); return err == nil })
	if i < 0 {
		t.Skipf("there is none of %s: install Chromium to try out the page", strings.Join(browsers, ", "))
	}
	page := explain(t, workload{"<img src=x>"}.options(), sim.Linearizability)
	step := regexp.MustCompile(`{"step":(\d+),`).FindStringSubmatch(page)[1]
	dir := t.TempDir()
	for name, text := range map[string]string{
		"report.html": strings.Replace(page, "</body>", strings.Replace(hands, "DATA_STEP", step, 1)+"</body>", 1),
		"desk.html":   desk,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	// Virtual time ends when there is nothing more to do.
	dom := browse(t, browsers[i], "--virtual-time-budget=10000", "--dump-dom", "file://"+filepath.ToSlash(filepath.Join(dir, "desk.html")))
	m := seenText.FindStringSubmatch(dom)
	if m == nil || strings.Count(m[1], "names stay text") != 2 {
		t.Fatalf("the scripts of the page did not get to their end:\n%s", dom)
	}
	for line := range strings.Lines(html.UnescapeString(m[1])) {
		if strings.HasPrefix(line, "NO") {
			t.Error(line)
		}
	}
}

var browsers = []string{"chromium", "chromium-browser", "google-chrome"}

// browse runs a browser without a window, and returns what it prints.
func browse(t *testing.T, browser string, args ...string) string {
	t.Helper()
	profile, err := os.MkdirTemp("", "browser")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(profile) }) // it may still be writing there
	flags := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--user-data-dir=" + profile}
	if os.Geteuid() == 0 {
		flags = append(flags, "--no-sandbox") // it does not start as root otherwise
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, browser, append(flags, args...)...)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err != nil {
		t.Skipf("%s does not run here: %v", browser, err)
	}
	return string(out)
}
