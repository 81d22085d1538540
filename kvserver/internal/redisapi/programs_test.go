package redisapi

import (
	settings "flag"
	"math"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/seaworthy-raft/seaworthy/internal/testutil/respclient"
	"github.com/seaworthy-raft/seaworthy/internal/testutil/testsize"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/store"
	"github.com/seaworthy-raft/seaworthy/kvserver/internal/testkit"
)

var (
	luaPrograms = settings.Int("lua-programs", testsize.Pick(300, 3000), "how many generated `programs` to compare with a real redis-server")
	luaSeed     = settings.Uint64("lua-seed", 1, "the `seed` of the first one; zero: others each time")
)

// Generated programs get the same reply as from a real redis-server. Of the differences that docs/kvd/redis.md lists, the
// prelude hides the wording of errors and the sign of NaN, sameReply allows for the last digits of some functions, and
// the grammar avoids the others.
func TestGeneratedScriptsAgainstRealRedis(t *testing.T) {
	testsize.Slow(t)
	t.Parallel()
	real := testkit.DialRedis(t, realRedis(t))
	addresses, _, _ := startRedis(t, 1, store.Options{})
	ours := testkit.DialRedis(t, addresses[0])
	g := readGrammar(t, "testdata/programs.txt")
	run := func(program *phrase) (got, want respclient.Reply) {
		command := eval(prelude+program.String(), "2", "a", "b", "10", "x y", "-2.5", "")
		ours.Send(command)
		real.Send(command)
		got, err := respclient.Read(ours.In)
		if err == nil {
			want, err = respclient.Read(real.In)
		}
		if err != nil {
			t.Fatalf("%v, in\n%s", err, program)
		}
		return got, want
	}
	first, failures := *luaSeed, 0
	if first == 0 {
		first = rand.Uint64N(1 << 48)
	}
	t.Logf("%d programs from seed %d", *luaPrograms, first)
	for i := range uint64(*luaPrograms) {
		if i%500 == 0 {
			real.Do("SCRIPT FLUSH") // this frees what the stopped collector has left
		}
		program := g.generate(rand.New(rand.NewPCG(first+i, 0)), "program", phraseDepth)
		got, want := run(program)
		if strings.Contains(want.Text, "Error compiling") {
			t.Fatalf("the grammar is wrong: %s\n%s", want.Text, program)
		}
		if sameReply(got, want) {
			continue
		}
		g.shrink(program, func() bool {
			got, want := run(program)
			return !sameReply(got, want) && !strings.Contains(want.Text, "Error compiling")
		})
		got, want = run(program)
		t.Errorf("after the prelude:\n%s\nours %.600q\nreal %.600q\n"+
			"go test ./kvserver/internal/redisapi -run GeneratedScripts -lua-programs 1 -lua-seed %d",
			strings.TrimSpace(program.String()), got, want, first+i)
		failures++
		if failures == 10 {
			t.FailNow()
		}
	}
}

// prelude defines how programs report values. It stops Redis's collector, which changes the order of pairs in a table
// with deleted keys at a moment that depends on earlier scripts.
const prelude = `collectgarbage("stop") local out = {}
local function show(x, depth)
	if type(x) == "number" then return x ~= x and "nan" or ("%.17g"):format(x) end
	if type(x) == "string" then return "'" .. x end
	if type(x) ~= "table" then return type(x) == "function" and "function" or tostring(x) end
	local all = {"#" .. #x}
	for k, v in pairs(x) do all[#all + 1] = depth < 2 and show(k, 2) .. "=" .. show(v, depth + 1) or nil end
	return "{" .. table.concat(all, " ") .. "}"
end
local function put(...) for i = 1, select("#", ...) do out[#out + 1] = show((select(i, ...)), 0) end out[#out + 1] = ";" return ... end
local function near(x) out[#out + 1] = "~" .. show(x) end
local function try(f, ...) local ok, e = pcall(f, ...) if not ok then put(type(e) == "string" and not e:find("!!") or e) end end
local function signless(x) if x ~= x then return "nan" end return x end
local function id(...) return ... end
`

// sameReply compares two replies. Numbers that a program has passed to near may differ in their last digits.
func sameReply(a, b respclient.Reply) bool {
	if a.Raw == b.Raw {
		return true
	}
	if strings.HasPrefix(a.Text, "~") && strings.HasPrefix(b.Text, "~") {
		x, errX := strconv.ParseFloat(a.Text[1:], 64)
		y, errY := strconv.ParseFloat(b.Text[1:], 64)
		return errX == nil && errY == nil && !math.IsInf(y, 0) && math.Abs(x-y) <= max(1e-15*math.Abs(y), math.SmallestNonzeroFloat64)
	}
	return a.Raw[0] == '*' && b.Raw[0] == '*' && a.Text == b.Text && slices.EqualFunc(a.Elements, b.Elements, sameReply)
}

// grammar has the templates for each kind of phrase. The first lines of its file explain them.
type grammar map[string]*kindOfPhrase

type kindOfPhrase struct {
	templates []template
	recursive bool
}

// template is text around phrases of the given kinds.
type template struct{ text, kinds []string }

const phraseDepth = 4

func readGrammar(t *testing.T, path string) grammar {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	g, placeholder := grammar{}, regexp.MustCompile(`@[a-zA-Z]+~?`)
	unescape := strings.NewReplacer("<LF>", "\n", "<CR>", "\r", "<VT>", "\v", "<FF>", "\f", "<>", "")
	var kind *kindOfPhrase
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimRight(line, "\n"); line == "" || line[0] == '#' {
			continue
		}
		if line[0] != '\t' {
			var name string
			name, line, _ = strings.Cut(line, ":")
			kind = &kindOfPhrase{recursive: strings.HasSuffix(name, "*")}
			g[strings.TrimSuffix(name, "*")] = kind
		}
		for alternative := range strings.SplitSeq(strings.TrimSpace(line), " | ") {
			if alternative == "" {
				continue
			}
			form := template{placeholder.Split(alternative, -1), placeholder.FindAllString(alternative, -1)}
			for i := range form.text {
				form.text[i] = unescape.Replace(form.text[i])
			}
			for i := range form.kinds {
				form.kinds[i] = strings.Trim(form.kinds[i], "@~")
			}
			kind.templates = append(kind.templates, form)
		}
	}
	for name, kind := range g {
		for _, form := range kind.templates {
			for _, part := range form.kinds {
				if g[part] == nil {
					t.Fatalf("%s: %s uses @%s, which is not defined", path, name, part)
				}
			}
		}
	}
	return g
}

// phrase is a part of a program.
type phrase struct {
	kind  string
	text  []string
	parts []*phrase
}

// generate returns a random phrase, or without r the simplest.
func (g grammar) generate(r *rand.Rand, name string, depth int) *phrase {
	kind := g[name]
	form := kind.templates[0]
	if r != nil && (!kind.recursive || depth > 0) {
		form = kind.templates[r.IntN(len(kind.templates))]
	}
	if r != nil && kind.recursive {
		depth -= 1 + r.IntN(2)
	}
	p := &phrase{kind: name, text: form.text}
	for _, part := range form.kinds {
		p.parts = append(p.parts, g.generate(r, part, depth))
	}
	return p
}

// shrink replaces each phrase with the simplest of its kind, or with one that it contains, as long as fails holds.
func (g grammar) shrink(program *phrase, fails func() bool) {
	simplify := func(p *phrase) bool {
		before, size := *p, len(p.String())
		for _, other := range append([]*phrase{g.generate(nil, p.kind, 0)}, p.all()...) {
			if other.kind == before.kind && len(other.String()) < size {
				*p = *other
				if fails() {
					return true
				}
				*p = before
			}
		}
		return false
	}
	var visit func(p *phrase) bool
	visit = func(p *phrase) bool {
		changed := simplify(p)
		for _, part := range p.parts {
			changed = visit(part) || changed
		}
		return changed
	}
	for visit(program) {
	}
}

// all returns the phrases within p.
func (p *phrase) all() (all []*phrase) {
	for _, part := range p.parts {
		all = append(append(all, part), part.all()...)
	}
	return all
}

func (p *phrase) String() string {
	var out strings.Builder
	p.write(&out)
	return out.String()
}

func (p *phrase) write(out *strings.Builder) {
	for i, part := range p.parts {
		out.WriteString(p.text[i])
		part.write(out)
	}
	out.WriteString(p.text[len(p.parts)])
}
