package secrets

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
)

// tokenFile is a file of tokens, with its latest valid contents.
type tokenFile struct {
	file
	tokens  atomic.Pointer[[]string]
	problem error // why the file is not in use
}

// current returns the tokens in use. It needs no lock.
func (f *tokenFile) current() []string {
	if tokens := f.tokens.Load(); tokens != nil {
		return *tokens
	}
	return nil
}

// refresh reads the file. Unless forced, it waits until two reads in a row agree, because the start of a half-written
// token would be a weak one.
func (f *tokenFile) refresh(name string, force bool, logger *slog.Logger) {
	if name == "" || (f.read(name) && !force) {
		return
	}

	previous := f.current()
	tokens, err := parseTokens(name, f.text)
	f.problem = cmp.Or(f.err, err)
	if f.problem != nil && previous != nil {
		f.problem = fmt.Errorf("keeping the previous tokens: %w", f.problem)
	}
	if f.problem != nil || slices.Equal(tokens, previous) {
		return
	}

	f.tokens.Store(&tokens)
	if previous != nil {
		logger.Info("tokens reloaded", "count", len(tokens), "file", name)
	}
}

// refreshTokens reads both token files. They fail independently, so that a mistake in one does not keep a token valid
// that was withdrawn from the other.
func (s *Store) refreshTokens(force bool) {
	s.token.refresh(s.files.Token, force, s.logger)
	s.adminToken.refresh(s.files.AdminToken, force, s.logger)

	var shared error
	for _, token := range s.AdminTokens() {
		if slices.Contains(s.Tokens(), token) {
			shared = fmt.Errorf("a token is in both %s and %s, and cannot administer the cluster while clients have it; "+
				"give --admin-token-file a token of its own", s.files.Token, s.files.AdminToken)
		}
	}
	s.tokenErr = errors.Join(s.token.problem, s.adminToken.problem, shared)
}
