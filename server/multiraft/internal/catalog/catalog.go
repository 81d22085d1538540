package catalog

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/seaworthy-raft/seaworthy/server/multiraft/internal/addrs"
)

// Facts is a part of a catalog.
type Facts struct {
	Groups      []Group     `json:"groups,omitempty"`
	Hosts       []Host      `json:"hosts,omitempty"`
	Directories []Directory `json:"directories,omitempty"`
}

// IsZero reports whether there are no facts.
func (f Facts) IsZero() bool { return len(f.Groups)+len(f.Hosts)+len(f.Directories) == 0 }

// Catalog is one host's copy. Its methods are safe for concurrent use.
type Catalog struct {
	mu          sync.RWMutex
	version     uint64 // counts the changes since New
	groups      map[string]entry[Group]
	hosts       map[string]entry[Host]
	directories map[uint64]entry[Directory]
	live        map[string][]Incarnation // the claimants of each name that has any
	members     map[string]int           // the number of their members at each peer address
	homes       map[uint64]int           // and in each directory
}

// entry is a fact, with its encoding and the version of the catalog at which it last changed.
type entry[T Group | Host | Directory] struct {
	fact    T
	text    []byte
	version uint64
}

func newEntry[T Group | Host | Directory](fact T, version uint64) entry[T] {
	text, _ := json.Marshal(fact) // its types cannot fail
	return entry[T]{fact, text, version}
}

// New returns an empty catalog.
func New() *Catalog {
	return &Catalog{
		groups:      map[string]entry[Group]{},
		hosts:       map[string]entry[Host]{},
		directories: map[uint64]entry[Directory]{},
		live:        map[string][]Incarnation{},
		members:     map[string]int{},
		homes:       map[uint64]int{},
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

	for _, d := range f.Directories {
		old := c.directories[d.ID].fact
		if merged := old.merge(d); merged != old {
			c.version++
			c.directories[d.ID] = newEntry(merged, c.version)
			changed.Directories = append(changed.Directories, merged)
		}
	}
	return changed
}

// index updates live, members and homes, so that no recurring work depends on the number of removed groups.
func (c *Catalog) index(g Group) {
	count := func(i Incarnation, by int) {
		for _, m := range i.Committed.Members {
			addCount(c.members, addrs.Peer(m.Address), by)
			addCount(c.homes, i.Home(m.ID).Directory, by)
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

// addCount changes a count. It keeps neither a zero count nor the zero key.
func addCount[K comparable](counts map[K]int, key K, by int) {
	var none K
	counts[key] += by
	if counts[key] == 0 || key == none {
		delete(counts, key)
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

// Claim is an incarnation that no call has removed.
type Claim struct {
	Name string
	Incarnation
	// Contested is set if the name has other claimants.
	Contested bool
}

// Claims returns the groups that exist, in the order of their names.
func (c *Catalog) Claims() (all []Claim) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, name := range slices.Sorted(maps.Keys(c.live)) {
		for _, i := range c.live[name] {
			all = append(all, Claim{name, i, len(c.live[name]) > 1})
		}
	}
	return all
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

	var p Page
	changes := slices.Concat(changesAfter(c.groups, version, &p.Facts.Groups),
		changesAfter(c.hosts, version, &p.Facts.Hosts), changesAfter(c.directories, version, &p.Facts.Directories))
	slices.SortFunc(changes, byVersion)
	for bytes := 0; bytes < bytesMax && len(changes) > 0; changes = changes[1:] {
		changes[0].add()
		p.Through = changes[0].version
		bytes += len(changes[0].text)
	}
	p.More = p.Through < c.version
	return p
}

// change is an entry of any type. add appends its fact to a list.
type change struct {
	text    []byte
	version uint64
	add     func()
}

func byVersion(a, b change) int { return cmp.Compare(a.version, b.version) }

// changesAfter returns the entries that have changed after a version, in no order.
func changesAfter[K comparable, T Group | Host | Directory](all map[K]entry[T], version uint64, list *[]T) []change {
	var changes []change
	for _, e := range all {
		if e.version > version {
			changes = append(changes, change{e.text, e.version, func() { *list = append(*list, e.fact) }})
		}
	}
	return changes
}
