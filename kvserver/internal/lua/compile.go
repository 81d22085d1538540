package lua

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"
)

const (
	// SourceBytesMax bounds a script's source. The time of compilation grows with the square of its constants.
	SourceBytesMax = 128 << 10
	// nestingMax bounds the depth of a syntax tree, and of a value that is converted to a reply or to JSON.
	nestingMax = 1000
	chunkName  = "user_script"
)

// Program is a compiled script. It is immutable, and several VMs may run it at once.
type Program struct {
	// SHA is the name by which clients know the script.
	SHA string
	// ReadOnly is set if the script's first line declares the flag no-writes.
	ReadOnly bool
	// Bytes estimates the memory that the program occupies.
	Bytes int
	// Brief is for the caller, to record that a run has ended within its tighter limits.
	Brief atomic.Bool

	proto *lua.FunctionProto
}

// SHA returns the SHA-1 digest of a script in lower-case hexadecimal.
func SHA(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Compile compiles a script. The text of an error is a Redis error reply without its code.
func Compile(source []byte) (p *Program, err error) {
	if len(source) > SourceBytesMax {
		return nil, fmt.Errorf("a script may have %d KiB; pass data as arguments", SourceBytesMax>>10)
	}
	p = &Program{SHA: SHA(source)}
	if bytes.HasPrefix(source, []byte("#!")) {
		end := bytes.IndexByte(source, '\n')
		if end < 0 {
			return nil, errors.New("Invalid script shebang") //lint:ignore ST1005 Redis's wording
		}
		if refused := p.readShebang(string(source[:end])); refused != "" {
			return nil, errors.New(refused)
		}
		source = source[end:]
	}
	defer func() {
		if r := recover(); r != nil {
			p, err = nil, compileError(fmt.Sprint(r))
		}
	}()
	body, err := parse.Parse(strings.NewReader(normalize(string(source))), chunkName)
	if err == nil {
		p.proto, err = lua.Compile(instrument(body), chunkName)
	}
	if err != nil {
		return nil, compileError(err.Error())
	}
	p.Bytes = len(source) + finish(p.proto)
	return p, nil
}

func compileError(text string) error {
	text = strings.Join(strings.Fields(text), " ")
	return errors.New("Error compiling script (new function): " + text[:min(len(text), 512)])
}

func (p *Program) readShebang(line string) (refused string) {
	words := strings.Fields(line)
	if words[0] != "#!lua" {
		return "Unexpected engine in script shebang: " + words[0]
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return "Unknown lua shebang option: " + option
		}
		for flag := range strings.FieldsFuncSeq(flags, func(r rune) bool { return r == ',' }) {
			switch flag {
			case "no-writes":
				p.ReadOnly = true
			case "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys":
			default:
				return "Unexpected flag in script shebang: " + flag
			}
		}
	}
	return ""
}

// finish turns off the table arg of Lua 5.0, which the interpreter would allocate unaccounted, and releases the
// compiler's spare capacity. It returns the size of the function.
func finish(f *lua.FunctionProto) (size int) {
	f.IsVarArg &^= lua.VarArgNeedsArg
	f.Code, f.DbgSourcePositions = slices.Clone(f.Code), slices.Clone(f.DbgSourcePositions)
	size = 4<<10 + 32*len(f.Code) + 64*len(f.Constants)
	for _, inner := range f.FunctionPrototypes {
		size += finish(inner)
	}
	return size
}
