package secrets

import (
	"crypto/x509"
	"slices"
	"sync"
	"time"
)

// followInterval is the shortest time between two reads of a client's file.
const followInterval = 100 * time.Millisecond

// FollowCA reads a client's CA file. The function that it returns gives the latest valid contents of the file, so that
// the client outlives a rotation. It is safe for concurrent use.
func FollowCA(name string) (func() *x509.CertPool, error) {
	return follow(name, func(text []byte, _ *x509.CertPool) (*x509.CertPool, error) { return parseCA(name, text) })
}

// formerTokensMax bounds the tokens that FollowTokens keeps after they have left the file.
const formerTokensMax = 3

// FollowTokens does the same for a token file. Its tokens are followed by the last few that it had before, in case it
// is half written, or has changed before the replicas' files.
func FollowTokens(name string) (func() []string, error) {
	return follow(name, func(text []byte, before []string) ([]string, error) {
		tokens, err := parseTokens(name, text)
		former := slices.DeleteFunc(slices.Clone(before), func(t string) bool { return slices.Contains(tokens, t) })
		return append(tokens, former[:min(len(former), formerTokensMax)]...), err
	})
}

func follow[T []string | *x509.CertPool](name string, parse func(text []byte, before T) (T, error)) (func() T, error) {
	var f file
	f.read(name)
	if f.err != nil {
		return nil, f.err
	}
	current, err := parse(f.text, nil)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	read := time.Now()
	return func() T {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(read) < followInterval {
			return current
		}
		if read = time.Now(); f.read(name) && f.err == nil {
			if next, err := parse(f.text, current); err == nil {
				current = next
			}
		}
		return current
	}, nil
}
