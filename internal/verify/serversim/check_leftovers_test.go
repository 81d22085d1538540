package serversim

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestInventoryHasWhatIsSet(t *testing.T) {
	type part struct {
		busy  bool
		count atomic.Int32
		owner *part
	}
	type whole struct {
		mu      sync.Mutex
		at      time.Duration
		waiting []int
		spare   []int
		parts   map[int]*part
	}

	p := &part{}
	p.owner = p
	p.count.Add(1)
	w := &whole{at: time.Second, waiting: []int{0}, spare: make([]int, 0, 8), parts: map[int]*part{1: p, 2: {busy: false}}}
	w.mu.Lock()
	defer w.mu.Unlock()

	got := slices.Sorted(maps.Keys(inventoryOf(reflect.ValueOf(w), reflect.TypeFor[whole]().PkgPath())))
	want := []string{"serversim.part.count", "serversim.part.owner", "serversim.whole.parts", "serversim.whole.waiting"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLeftoverReasonsNameWhatTheSourceHas(t *testing.T) {
	declared := map[string]bool{}
	for _, pattern := range []string{"../../../server/*.go", "../../../server/internal/*/*.go"} {
		names, _ := filepath.Glob(pattern) // the patterns are valid
		for _, name := range names {
			file, err := parser.ParseFile(gotoken.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			noteStructs(declared, file)
		}
	}

	for name := range mayBeLeft {
		if !declared[name] {
			t.Errorf("%s no longer exists; remove it from leftoverReasons", name)
		}
	}
}

// noteStructs adds the names of a file's struct types, and of their fields.
func noteStructs(declared map[string]bool, file *ast.File) {
	for n := range ast.Preorder(file) {
		spec, ok := n.(*ast.TypeSpec)
		if !ok {
			continue
		}
		structure, ok := spec.Type.(*ast.StructType)
		if !ok {
			continue
		}

		name := file.Name.Name + "." + spec.Name.Name
		declared[name] = true
		for _, field := range structure.Fields.List {
			for _, id := range field.Names {
				declared[name+"."+id.Name] = true
			}
		}
	}
}
