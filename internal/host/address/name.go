package address

import "strings"

// Package named stores a node's name as the second word of its member's address: "10.0.0.1:7000 name=a 10.0.0.1:8000". Another
// format needs another prefix.
const namePrefix = "name="

// WithName adds a name to a member's address.
func WithName(name, member string) string {
	peers, clients, _ := strings.Cut(member, " ")
	return strings.TrimSuffix(peers+" "+namePrefix+name+" "+clients, " ")
}

// CutName is the inverse of WithName. If the address has no name, it is returned as it is.
func CutName(member string) (name, rest string) {
	peers, rest, _ := strings.Cut(member, " ")
	rest, named := strings.CutPrefix(rest, namePrefix)
	if !named {
		return "", member
	}
	name, clients, _ := strings.Cut(rest, " ")
	return name, strings.TrimSuffix(peers+" "+clients, " ")
}
