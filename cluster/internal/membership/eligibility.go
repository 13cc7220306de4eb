package membership

import (
	"errors"
	"sync/atomic"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/internal/errtext"
)

// Raft is safe only if a voter never forgets a vote or an acknowledged entry. A member that starts
// without a log may have forgotten both, so it passes through these phases:
//
//   - probing: it was not admitted by a leader, and does not know yet whether the cluster is
//     bootstrapping or it has lost its disk. It acts as if it were down. Package bootstrap ends
//     this phase with Admit.
//   - catchingUp: a leader has admitted it during Open. It accepts entries, but grants no votes,
//     because a restart would recreate its data directory. CaughtUp ends this phase.
//   - eligible: it votes, but only for a log that has the entry which admitted it.
const (
	probing int32 = iota
	catchingUp
	eligible
)

// ErrNotEligible keeps a member from voting or campaigning. One that has just joined is a non-voter
// now, but may have been a voter before it lost its data directory, and a candidate with a stale
// configuration would count its vote. That candidate could win without entries that the member once
// acknowledged.
var ErrNotEligible = errors.New("this member has just joined and has not caught up with the log")

// ErrNoLog is the response of a member that is probing, or is bootstrapping without the sender.
var ErrNoLog = errors.New(errtext.NoLog)

// Eligibility decides whether this node may vote, campaign, and accept entries.
type Eligibility struct {
	stores *storage.Stores
	phase  atomic.Int32
}

// NewEligibility returns the eligibility of a starting member. admitted reports that a leader admits
// the member during this start. The only initial member of a cluster has no peer to probe.
func NewEligibility(stores *storage.Stores, admitted bool, initialMembers int) (*Eligibility, error) {
	e := &Eligibility{stores: stores}
	tookPart, err := stores.TookPart()
	switch {
	case admitted:
		e.phase.Store(catchingUp)
	case tookPart || initialMembers == 1:
		e.phase.Store(eligible)
	}
	return e, err
}

// Probing reports whether this node must act as if it were down.
func (e *Eligibility) Probing() bool { return e.phase.Load() == probing }

// MayVote reports whether this node grants votes, so that its term can be relied on.
func (e *Eligibility) MayVote() bool { return e.phase.Load() == eligible }

// Admit ends the probing phase.
func (e *Eligibility) Admit() { e.phase.Store(eligible) }

// Suspend returns to the probing phase. It is for a member that has neither voted nor stored an entry.
func (e *Eligibility) Suspend() { e.phase.Store(probing) }

// ExpectAdmission records that a leader will admit this member before its Raft starts.
func (e *Eligibility) ExpectAdmission() { e.phase.Store(catchingUp) }

// CaughtUp reports that this node has caught up with the leader. If it was waiting for that, it
// may vote once persist has recorded that it must not start without its log again.
func (e *Eligibility) CaughtUp(persist func() error) error {
	if e.phase.Load() != catchingUp {
		return nil
	}
	err := persist()
	if err == nil {
		e.phase.Store(eligible)
	}
	return err
}

// CheckVote returns nil if this node may vote for a candidate with the given last log entry.
func (e *Eligibility) CheckVote(term, index uint64) error {
	if !e.MayVote() || e.precedesAdmission(term, index) {
		return ErrNotEligible
	}
	return nil
}

// CheckCampaign returns nil if this node may start an election.
func (e *Eligibility) CheckCampaign() error {
	index, term, err := e.stores.LastEntry()
	if e.Probing() || e.precedesAdmission(term, index) {
		return ErrNotEligible
	}
	return err
}

// The stable store keys for the term and index of the entry that admitted this member.
var keyAdmittedTerm, keyAdmittedIndex = []byte("AdmittedTerm"), []byte("AdmittedIndex")

// RecordAdmission stores the entry with which a leader admitted or readmitted this member, and a
// vote for that leader. The member may have voted before under the same ID, so this prevents it from
// following an older leader or voting twice. The vote's term is written last, because startup treats
// it as the commit marker.
func (e *Eligibility) RecordAdmission(leader string, term, index uint64) error {
	stable := e.stores.Stable()
	return errors.Join(
		stable.SetUint64(storage.KeyTerm, term),
		stable.Set(storage.KeyVotedFor, []byte(leader)),
		stable.SetUint64(keyAdmittedTerm, term),
		stable.SetUint64(keyAdmittedIndex, index),
		stable.SetUint64(storage.KeyVoteTerm, term),
	)
}

// WasAdmitted reports whether a leader has admitted or readmitted this member.
func (e *Eligibility) WasAdmitted() bool { return e.precedesAdmission(0, 0) }

// IncludesAdmission reports whether the committed entries up to index include the one that admitted this member, if any.
func (e *Eligibility) IncludesAdmission(index uint64) bool {
	admitted, err := e.stores.Stable().GetUint64(keyAdmittedIndex)
	return err == nil && index >= admitted
}

// precedesAdmission reports whether a log that ends at the given entry lacks the entry that admitted
// this member. Such a log might have an outdated set of voters, and so an outdated quorum.
func (e *Eligibility) precedesAdmission(term, index uint64) bool {
	admittedTerm, termErr := e.stores.Stable().GetUint64(keyAdmittedTerm) // 0 for an initial member
	admittedIndex, indexErr := e.stores.Stable().GetUint64(keyAdmittedIndex)
	return term < admittedTerm || term == admittedTerm && index < admittedIndex || termErr != nil || indexErr != nil
}
