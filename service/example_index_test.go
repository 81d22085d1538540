package service_test

import (
	"fmt"
	"testing"

	"github.com/google/btree"

	"github.com/seaworthy-raft/seaworthy/service"
	"github.com/seaworthy-raft/seaworthy/service/servicetest"
)

type Catalog struct {
	Prices map[string]int64
	Names  *btree.BTreeG[string] `json:"-"`
}

func (c *Catalog) Rebuild() {
	c.Names = btree.NewOrderedG[string](16)
	for name := range c.Prices {
		c.Names.ReplaceOrInsert(name)
	}
}

var Shop = &service.Service[Catalog]{
	Name:    "shop",
	New:     func() *Catalog { return &Catalog{Prices: map[string]int64{}} },
	Rebuild: (*Catalog).Rebuild,
}

var _ = service.Command(Shop, "raise", func(c *Catalog, _ service.Entry, name string) (first string, _ error) {
	c.Prices[name]++
	c.Names.ReplaceOrInsert(name)
	first, _ = c.Names.Min()
	return first, nil
})

func TestCatalog(t *testing.T) {
	servicetest.Simulate(t, Shop, servicetest.Options[Catalog]{
		Seeds:  1,
		Ignore: []string{"Names"},
		Invariant: func(c *Catalog) error {
			if c.Names.Len() != len(c.Prices) {
				return fmt.Errorf("the index has %d of %d names", c.Names.Len(), len(c.Prices))
			}
			return nil
		},
	})
}
