package planted

import (
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/seaworthy-raft/seaworthy/adapter/hashicorp/fsmtest"
)

// registry is a service catalog for hashicorp/raft. Its snapshots are gob, so their bytes vary with the order of a map.
type registry struct {
	mu       sync.RWMutex
	services map[string]*service
	revision uint64
}

type service struct {
	Address string
	Tags    []string
	Updated int64
}

type registration struct{ Op, Name, Value string }

func newRegistry() *registry { return &registry{services: map[string]*service{}} }

func (r *registry) Apply(l *raft.Log) any {
	var c registration
	if err := json.Unmarshal(l.Data, &c); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.services[c.Name]
	switch {
	case c.Op == "register":
		s = &service{Address: c.Value}
		r.services[c.Name] = s
	case s == nil:
		return fmt.Errorf("no service %q", c.Name)
	case c.Op == "deregister":
		delete(r.services, c.Name)
	case c.Op == "tag" && !slices.Contains(s.Tags, c.Value):
		s.Tags = append(s.Tags, c.Value)
	}
	s.Updated = l.AppendedAt.Unix()
	if bug == "registry-clock" {
		s.Updated = time.Now().Unix()
	}
	r.revision++
	return r.revision
}

type registrySnapshot struct {
	Services map[string]*service
	Revision uint64
}

func (r *registry) Snapshot() (raft.FSMSnapshot, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	c := &registrySnapshot{map[string]*service{}, r.revision}
	for name, s := range r.services {
		switch bug {
		case "registry-shallow":
			c.Services[name] = s
		case "registry-no-tags":
			c.Services[name] = &service{Address: s.Address, Updated: s.Updated}
		default:
			c.Services[name] = &service{s.Address, slices.Clone(s.Tags), s.Updated}
		}
	}
	return c, nil
}

func (s *registrySnapshot) Persist(sink raft.SnapshotSink) error {
	if err := gob.NewEncoder(sink).Encode(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (s *registrySnapshot) Release() {}

func (r *registry) Restore(from io.ReadCloser) error {
	defer from.Close()
	s := registrySnapshot{Services: map[string]*service{}}
	if bug == "registry-merge" {
		s.Services = r.services
	}
	if err := gob.NewDecoder(from).Decode(&s); err != nil {
		return err
	}
	r.services, r.revision = s.Services, s.Revision
	return nil
}

func TestRegistry(t *testing.T) {
	fsmtest.Run(t, fsmtest.Spec[*registry]{New: newRegistry, Command: func(r *rand.Rand) []byte {
		op := []string{"register", "deregister", "tag"}[r.IntN(3)]
		return fmt.Appendf(nil, `{"op":%q,"name":"svc%d","value":"v%d"}`, op, r.IntN(20), r.IntN(5))
	}})
}
