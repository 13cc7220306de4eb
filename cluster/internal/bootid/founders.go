package bootid

import (
	"encoding/json"
	"slices"

	"example.com/gstate/cluster/internal/storage"
)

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

// TrustAll ends the restriction in a cluster that an earlier release has bootstrapped without an identity.
func (s *Store) TrustAll() { s.unrestricted.Store(true) }
