// Package catalog records which groups and hosts of package multiraft exist. Every host has a copy. Facts only move one
// way, so copies merge in any order, and a copy that was lost or rolled back is merely behind. The package does no I/O;
// docs/design.md has the argument.
package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/server/internal/membercheck"
)

// Host is what is known of the host at one peer address. The higher Version wins.
type Host struct {
	Address string `json:"address"`
	Version int64  `json:"version,omitempty"`
	// Drained is set from the beginning of a drain until the host takes a replica again.
	Drained bool `json:"drained,omitempty"`
	// MovedTo is the peer address at which the host has continued.
	MovedTo string `json:"moved_to,omitempty"`
	// Reused is set if the address stands for another host too: one that has run there since, or has left members there.
	Reused bool `json:"reused,omitempty"`
}

// IsVacated reports whether the last host at the address has moved away.
func (h Host) IsVacated() bool { return h.MovedTo != "" && !h.Reused }

func (h Host) supersedes(old Host) bool {
	if order := cmp.Or(cmp.Compare(h.Version, old.Version), cmp.Compare(h.MovedTo, old.MovedTo)); order != 0 {
		return order > 0
	}
	if h.Drained != old.Drained {
		return h.Drained
	}
	return h.Reused && !old.Reused
}

// Facts is a part of a catalog.
type Facts struct {
	Groups []Group `json:"groups,omitempty"`
	Hosts  []Host  `json:"hosts,omitempty"`
}

// IsZero reports whether there are no facts.
func (f Facts) IsZero() bool { return len(f.Groups)+len(f.Hosts) == 0 }

// Catalog is one host's copy. Its methods are safe for concurrent use.
type Catalog struct {
	mu      sync.RWMutex
	version uint64 // counts the changes since New
	groups  map[string]entry[Group]
	hosts   map[string]entry[Host]
	live    map[string][]Incarnation // the claimants of each name that has any
	members map[string]int           // the number of their members at each peer address
}

// entry is a fact, with its encoding and the version of the catalog at which it last changed.
type entry[T Group | Host] struct {
	fact    T
	text    []byte
	version uint64
}

func newEntry[T Group | Host](fact T, version uint64) entry[T] {
	text, _ := json.Marshal(fact) // its types cannot fail
	return entry[T]{fact, text, version}
}

// New returns an empty catalog.
func New() *Catalog {
	return &Catalog{
		groups:  map[string]entry[Group]{},
		hosts:   map[string]entry[Host]{},
		live:    map[string][]Incarnation{},
		members: map[string]int{},
	}
}

// Merge adds facts, and returns the entries that have changed. The catalog shares their slices.
func (c *Catalog) Merge(f Facts) (changed Facts) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, g := range f.Groups {
		old := c.groups[g.Name].fact
		merged := old.Merge(g)
		if len(merged.Incarnations) == 0 || reflect.DeepEqual(merged, old) {
			continue
		}
		c.version++
		c.groups[g.Name] = newEntry(merged, c.version)
		c.index(merged)
		changed.Groups = append(changed.Groups, merged)
	}

	for _, h := range f.Hosts {
		if old, known := c.hosts[h.Address]; known && !h.supersedes(old.fact) {
			continue
		}
		c.version++
		c.hosts[h.Address] = newEntry(h, c.version)
		changed.Hosts = append(changed.Hosts, h)
	}
	return changed
}

// index updates live and members, so that no recurring work depends on the number of removed groups.
func (c *Catalog) index(g Group) {
	count := func(i Incarnation, by int) {
		for _, m := range i.Committed.Members {
			address := membercheck.PeerAddress(m.Address)
			c.members[address] += by
			if c.members[address] == 0 || address == "" {
				delete(c.members, address)
			}
		}
	}

	for _, i := range c.live[g.Name] {
		count(i, -1)
	}
	claimants := g.Claimants()
	for _, i := range claimants {
		count(i, 1)
	}
	c.live[g.Name] = claimants
	if len(claimants) == 0 {
		delete(c.live, g.Name)
	}
}

// Version returns a number that rises with each change. It starts at zero in each process.
func (c *Catalog) Version() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.version
}

// Group returns what is known of a name.
func (c *Catalog) Group(name string) Group {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return Group{Name: name, Incarnations: c.groups[name].fact.Incarnations}
}

// HasGroups reports whether any name is known, including those of removed groups.
func (c *Catalog) HasGroups() bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.groups) > 0
}

// Live returns the claimants of every name that has any. The caller must not modify the slices.
func (c *Catalog) Live() map[string][]Incarnation {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.live)
}

// Host returns what is known of a peer address.
func (c *Catalog) Host(address string) Host {
	c.mu.RLock()
	defer c.mu.RUnlock()
	h := c.hosts[address].fact
	h.Address = address
	return h
}

// Knows reports whether a peer address has an entry, or is that of a member.
func (c *Catalog) Knows(address string) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, known := c.hosts[address]
	return known || c.members[address] > 0
}

// Holders returns the sorted peer addresses of the members of all claimants.
func (c *Catalog) Holders() []string {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.Sorted(maps.Keys(c.members))
}

// EmptyHosts returns the peer addresses of the other known hosts, the latest to have changed first.
func (c *Catalog) EmptyHosts() (addresses []string) {
	c.mu.RLock()
	defer c.mu.RUnlock()

	for address := range c.hosts {
		if c.members[address] == 0 {
			addresses = append(addresses, address)
		}
	}
	slices.SortFunc(addresses, func(a, b string) int {
		return cmp.Or(cmp.Compare(c.hosts[b].fact.Version, c.hosts[a].fact.Version), cmp.Compare(a, b))
	})
	return addresses
}

// Page holds the changes of a catalog up to its version Through. More is set if there are later ones.
type Page struct {
	Facts   Facts  `json:"facts,omitzero"`
	Through uint64 `json:"through,omitempty"`
	More    bool   `json:"more,omitempty"`
}

// Since returns the oldest changes after a version. Their encoding exceeds bytesMax by at most one entry.
func (c *Catalog) Since(version uint64, bytesMax int) Page {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if version >= c.version {
		return Page{Through: c.version}
	}

	groups := changedAfter(c.groups, version)
	hosts := changedAfter(c.hosts, version)
	var p Page
	for bytes := 0; bytes < bytesMax && len(groups)+len(hosts) > 0; {
		if len(hosts) == 0 || (len(groups) > 0 && groups[0].version < hosts[0].version) {
			p.Facts.Groups = append(p.Facts.Groups, groups[0].fact)
			p.Through = groups[0].version
			bytes += len(groups[0].text)
			groups = groups[1:]
		} else {
			p.Facts.Hosts = append(p.Facts.Hosts, hosts[0].fact)
			p.Through = hosts[0].version
			bytes += len(hosts[0].text)
			hosts = hosts[1:]
		}
	}
	p.More = p.Through < c.version
	return p
}

// changedAfter returns the entries that have changed after a version, oldest first.
func changedAfter[T Group | Host](entries map[string]entry[T], version uint64) (changed []entry[T]) {
	for _, e := range entries {
		if e.version > version {
			changed = append(changed, e)
		}
	}
	slices.SortFunc(changed, func(a, b entry[T]) int { return cmp.Compare(a.version, b.version) })
	return changed
}
