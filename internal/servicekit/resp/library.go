package resp

import "strings"

// ResendsNoWrite reports whether the library that CLIENT SETINFO has named is known never to resend a write. valkey is the
// name of valkey-go, which has the code of rueidis.
func ResendsNoWrite(library string) bool {
	name, _, _ := strings.Cut(library, "(") // a framework may add its own name
	return name == "node-redis" || name == "rueidis" || name == "valkey"
}
