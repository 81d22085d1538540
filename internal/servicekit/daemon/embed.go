package daemon

import "context"

type embedKey struct{}

// Embed returns a context in which the command start checks its settings as usual, but then passes them to run instead
// of starting a replica. A simulation uses it to run a program on its own network and disk, with [App.Open] and [Serve].
func Embed(ctx context.Context, run func(*Setup, App)) context.Context {
	return context.WithValue(ctx, embedKey{}, run)
}

// embedder returns the function that was given to Embed, or nil.
func embedder(ctx context.Context) func(*Setup, App) {
	run, _ := ctx.Value(embedKey{}).(func(*Setup, App))
	return run
}
