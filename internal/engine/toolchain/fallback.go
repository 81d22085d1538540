package toolchain

import (
	"context"
	"fmt"
	"strings"
)

// fallBack switches to the newest of the fallbacks that works, and returns its settings and patched files. If none
// does, it returns the installed settings, and adds the remedy to the reason why those cannot be patched.
func (t *Toolchain) fallBack(ctx context.Context, installed settings, reason error) (settings, map[string]string, error) {
	var obstacles string
	for _, name := range fallbacks {
		other := newToolchain(t.dir)
		other.env = append(other.env, "GOTOOLCHAIN="+name)
		if installed.forbidsDownloads() {
			other.env = append(other.env, "GOPROXY=off")
		}

		env, files, err := other.try(ctx)
		if err != nil {
			obstacles += fmt.Sprintf("\n%s cannot be used instead: %v", name, err)
			continue
		}
		t.env = append(t.env, "GOTOOLCHAIN="+name)
		t.Fallback = fmt.Sprintf("the simulation is built with %s, because %s cannot be made deterministic", name, installed.GOVERSION)
		return env, files, nil
	}

	return installed, nil, fmt.Errorf("%w%s\nupgrade seaworthy, or use GOTOOLCHAIN=%s, which go.mod must allow",
		reason, obstacles, fallbacks[0])
}

// forbidsDownloads reports whether the user allows only the toolchains that are already on the machine.
func (s settings) forbidsDownloads() bool {
	return s.GOTOOLCHAIN == "local" || strings.HasSuffix(s.GOTOOLCHAIN, "path")
}

// try checks that the toolchain is available, that the module allows it, and that it can be patched.
func (t *Toolchain) try(ctx context.Context) (settings, map[string]string, error) {
	env, err := t.settings(ctx)
	if err != nil {
		return env, nil, err
	}
	if _, err := t.output(ctx, "list", "-m"); err != nil { // unlike go env, it reads the go line of go.mod
		return env, nil, err
	}
	files, err := env.patch()
	return env, files, err
}
