package datadir

import (
	"encoding/json"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/tree"
)

// keyIdentity is the stable store key for the identity of a joined node without a data directory.
var keyIdentity = []byte("Identity")

// IdentityStore holds a running node's identity, and persists its changes: in the data directory
// or, if there is none, in the stable store.
type IdentityStore struct {
	dir    string
	stable raft.StableStore
	// initial is the identity at the start. Only its flags differ from current.
	initial Identity

	mu      sync.Mutex
	current Identity
}

// NewIdentityStore returns a store that holds identity. It writes nothing yet. dir may be empty.
func NewIdentityStore(identity Identity, dir string, stable raft.StableStore) *IdentityStore {
	return &IdentityStore{dir: dir, stable: stable, initial: identity, current: identity}
}

// Initial returns the identity with which the node started. It does not block.
func (s *IdentityStore) Initial() Identity { return s.initial }

// Update changes the identity's flags and persists it.
func (s *IdentityStore) Update(change func(*Identity)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.current)
	if s.dir != "" {
		return s.current.write(s.dir)
	}
	content, err := json.Marshal(s.current)
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	return s.stable.Set(keyIdentity, content)
}

// LoadIdentity is like Claim for a node without a data directory. It returns the identity that
// Update saved in the stable store, or want if there is none.
func LoadIdentity(stable raft.StableStore, want Identity) (Identity, error) {
	content, err := stable.Get(keyIdentity)
	if err != nil || content == nil {
		return want, err
	}
	found, err := parseIdentity(content)
	if err != nil {
		return want, fmt.Errorf("%w: identity: %w", tree.ErrCorrupt, err)
	}
	return found, found.check("", want)
}
