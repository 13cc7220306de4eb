// Package bootid gives each bootstrap of a cluster a random identity.
//
// The members agree on it through two log entries, which the first leader commits before
// it serves anything (establish.go). The first proposes the identity. The second is written only once
// the first is committed, so a member may persist the identity as soon as it sees the second. No
// member therefore stores a write before it has the identity. The transport then keeps nodes with
// different identities from connecting.
//
// The identity is not part of the replicated state. That would need a feature level, and a cluster
// needs its identity before its first raise.
package bootid

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
)

const (
	// upgradedSuffix ends the identity of a cluster that was bootstrapped without one.
	upgradedSuffix = "-upgraded"
	// legacy is the claim of a node that has no identity, but state from such a cluster.
	legacy = "legacy"
)

// Store holds a node's identity, and implements transport.Identity. The zero value is a store for
// a mirror, which persists nothing. A nil Store never has an identity.
type Store struct {
	stable  raft.StableStore
	adopted func()
	// adopting is a semaphore that is held while the identity is persisted.
	adopting chan struct{}
	claim    atomic.Value // string
	// applied is the last identity entry that the state machine was given since the start.
	applied atomic.Pointer[entry]
	// founders limits this member's peers until it has an identity or unrestricted is set.
	founders     atomic.Pointer[[]string]
	unrestricted atomic.Bool
}

// Open returns the store of a member. adopted is called when the member gets its identity.
func Open(stores *storage.Stores, adopted func()) (*Store, error) {
	s := &Store{stable: stores.Stable(), adopted: adopted, adopting: make(chan struct{}, 1)}
	stored, err := s.stable.Get(storage.KeyIdentity)
	claim := string(stored)
	if err == nil && claim == "" && beginsWithoutIdentity(stores.Logs()) {
		claim = legacy
	}
	s.claim.Store(claim)
	if err == nil {
		err = s.loadFounders(stores)
	}
	return s, err
}

func (s *Store) Claim() string {
	if s == nil {
		return ""
	}
	claim, _ := s.claim.Load().(string)
	return claim
}

// Get returns the identity, or "" if the node has none yet.
func (s *Store) Get() string {
	if claim := s.Claim(); claim != legacy {
		return claim
	}
	return ""
}

func (s *Store) Conflicts(claim string) bool {
	own := s.Claim()
	acquires := func(a, b string) bool { return a == legacy && strings.HasSuffix(b, upgradedSuffix) }
	return own != "" && claim != "" && own != claim && !acquires(own, claim) && !acquires(claim, own)
}

// Check returns ErrWrongIdentity if the cluster's identity conflicts with this node's state.
func (s *Store) Check(identity string) error {
	if !s.Conflicts(identity) {
		return nil
	}
	return fmt.Errorf("%w: this node's state is from the bootstrap %q, but the cluster's identity is %q", errs.ErrWrongIdentity, s.Claim(), identity)
}

// Follow records the identity of the member that a mirror follows, which may be empty.
func (s *Store) Follow(identity string) {
	if identity == "" {
		s.claim.CompareAndSwap(nil, legacy)
	} else if s.Get() == "" {
		s.claim.Store(identity)
	}
}

// Adopt persists an identity that a member's cluster has committed, unless it is empty. Like every
// write to the stable store, it exits the goroutine if the disk fails.
func (s *Store) Adopt(identity string) error {
	if s == nil || identity == "" {
		return nil
	}
	s.adopting <- struct{}{}
	defer func() { <-s.adopting }()
	if err := s.Check(identity); err != nil || s.Get() != "" {
		return err
	}
	if err := s.stable.Set(storage.KeyIdentity, []byte(identity)); err != nil {
		return err
	}
	s.claim.Store(identity)
	s.adopted()
	return nil
}

// Serve responds with the identity.
func (s *Store) Serve(context.Context, string, []byte) ([]byte, error) { return []byte(s.Get()), nil }

// Learn asks the leader for the identity, for a member that may never see its entries. A leader
// that does not respond is no error, because Keeper.Acquire asks again.
func (s *Store) Learn(ctx context.Context, peers *peer.Client, leader string) error {
	if s == nil || s.Get() != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	identity, _ := peers.Call(ctx, leader, peer.KindIdentity, nil)
	return s.Adopt(string(identity))
}

// Between agreeing to bootstrap and getting the identity, a member has no claim, so the transport
// connects it to members of an earlier bootstrap. It could elect one of those, or overwrite that
// member's log as a leader. It therefore runs Raft only with the founders: the members that it has
// seen without a log. They are a quorum, and whatever they have stored since is from this bootstrap.

// keyFounders is the stable store key of the founders, which a restart must not forget.
var keyFounders = []byte("BootstrapFounders")

// loadFounders resumes an interrupted bootstrap. A member that has not taken part probes again.
func (s *Store) loadFounders(stores *storage.Stores) error {
	stored, err := s.stable.Get(keyFounders)
	if err != nil || len(stored) == 0 || s.Claim() != "" {
		return err
	}
	if snapshots, err := stores.Snapshots().List(); err != nil || len(snapshots) > 0 {
		return err
	}
	if tookPart, err := stores.TookPart(); err != nil || !tookPart {
		return err
	}
	var founders []string
	s.founders.Store(&founders)
	return json.Unmarshal(stored, &founders)
}

// Founders returns the sorted founders while this member is restricted to them, and otherwise nil.
func (s *Store) Founders() []string {
	if s == nil || s.Get() != "" || s.unrestricted.Load() || s.founders.Load() == nil {
		return nil
	}
	return *s.founders.Load()
}

// Trusts reports whether this member may exchange Raft RPCs with the member id. It does not block.
func (s *Store) Trusts(id string) bool {
	founders := s.Founders()
	return founders == nil || slices.Contains(founders, id)
}

// AddFounders persists more founders. Calls must not be concurrent.
func (s *Store) AddFounders(ids []string) error {
	known := s.Founders()
	founders := slices.Compact(slices.Sorted(slices.Values(slices.Concat(known, ids))))
	if s == nil || len(founders) == len(known) {
		return nil
	}
	encoded, err := json.Marshal(founders)
	if err == nil {
		err = s.stable.Set(keyFounders, encoded)
	}
	if err == nil {
		s.founders.Store(&founders)
	}
	return err
}

// TrustAll ends the restriction in a cluster that a release before v0.3.0 has bootstrapped without an identity.
func (s *Store) TrustAll() {
	if s != nil {
		s.unrestricted.Store(true)
	}
}
