package protocol

import (
	"cmp"
	"fmt"
	"math"

	"example.com/gstate/tree"
)

// Kind is the type of a command. Kinds are written to the log, so a number is never
// reused.
type Kind uint8

const (
	// KindOpenSession opens a session. [Answer].Detail is its ID.
	KindOpenSession Kind = 1
	// KindApply evaluates a [Transaction] and applies it atomically.
	KindApply Kind = 2
	// KindResolve returns the result of the command that its header identifies, which
	// may belong to any session. If that command has not been applied, it is cancelled
	// permanently with [CodeGivenUp]. Header.Floor must be 0; the session's floor does
	// not change.
	KindResolve Kind = 3
	// KindTick advances the replicated clock by the time that has passed on the
	// leader's monotonic clock since its previous tick or its election. Only the leader
	// proposes it; see [Forwardable].
	KindTick Kind = 4
	// KindRefresh renews the lease of the session in its header. The result is
	// [CodeNotFound] if the session has no lease because it owns no items.
	// Header.Sequence and Header.Floor must be 0.
	KindRefresh Kind = 5
	// KindLeave revokes the lease of the session in its header, which removes its
	// ephemeral items. Header.Sequence and Header.Floor must be 0.
	KindLeave Kind = 6
	// KindRaise raises the cluster's feature [Level]. Only the leader proposes it, once
	// all members support the level.
	KindRaise Kind = 7
	// KindStage uploads one [Part] of a backup. It requires feature level 1.
	KindStage Kind = 8
	// KindRestore replaces the state with the staged backup if its conditions hold. It
	// decodes the backup and compares it with the whole tree in one command, during
	// which nothing else is applied. It requires feature level 1.
	KindRestore Kind = 9
	// KindCheckpoint makes every replica record a [Checkpoint] and verify the previous
	// one. Only the leader proposes it. It requires feature level 1.
	KindCheckpoint Kind = 10
	// KindRestoreAt is like [KindRestore], but it moves the revision to a [RestorePoint]
	// and keeps the leased and ephemeral items that clients currently hold. It requires
	// feature level 3.
	KindRestoreAt Kind = 11
	// KindApplyStaged is like [KindApply] for operations that were staged with [KindStage], as
	// [WriteStaged] encodes them. The limits on the size of a command do not apply. It requires
	// feature level 4.
	KindApplyStaged Kind = 12
	// KindPrepareRestore announces a [KindRestoreAt] with the same body. It changes nothing, but
	// offers each replica a fsm.Preparation. It requires feature level 4.
	KindPrepareRestore Kind = 13
	// KindRevert is like [KindApplyStaged] for operations on one item, which a fsm.Preparation can apply in
	// advance; see [Revert]. Its change is fsm.Change.Opaque, and may skip revisions. It requires feature level 5.
	KindRevert Kind = 14
	// KindPrepareRevert is to a [KindRevert] what [KindPrepareRestore] is to a restore. It requires feature level 5.
	KindPrepareRevert Kind = 15
	// KindAudit adds an [Action] to the audit trail. It requires feature level 5.
	KindAudit Kind = 16
	// KindAnnounce announces a membership change, which is added to the audit trail if the next
	// configuration entry makes it. Only the leader proposes it. It requires feature level 5.
	KindAnnounce Kind = 17
)

// commandKinds is indexed by Kind. Index 0 is unused.
var commandKinds = [...]struct {
	name string
	// level is the feature level that the kind requires.
	level Level
	// leader reports that only the leader may originate the kind.
	leader bool
}{
	KindOpenSession: {name: "open-session"},
	KindApply:       {name: "apply"},
	KindResolve:     {name: "resolve"},
	KindTick:        {name: "tick", leader: true},
	KindRefresh:     {name: "refresh"},
	KindLeave:       {name: "leave"},
	// Any release that supports a level above 0 supports this kind.
	KindRaise:      {name: "raise", leader: true},
	KindStage:      {name: "stage", level: 1},
	KindRestore:    {name: "restore", level: 1},
	KindCheckpoint: {name: "checkpoint", level: 1, leader: true},
	KindRestoreAt:  {name: "restore-at", level: 3},

	KindApplyStaged:    {name: "apply-staged", level: 4},
	KindPrepareRestore: {name: "prepare-restore", level: 4},
	KindRevert:         {name: "revert", level: RevertLevel},
	KindPrepareRevert:  {name: "prepare-revert", level: RevertLevel},
	KindAudit:          {name: "audit", level: AuditLevel},
	KindAnnounce:       {name: "announce", level: AuditLevel, leader: true},
}

func (k Kind) known() bool { return k > 0 && int(k) < len(commandKinds) }

// LeaderOnly reports whether only the leader may originate commands of this kind.
func (k Kind) LeaderOnly() bool { return k.known() && commandKinds[k].leader }

// String returns the kind's name, such as "tick".
func (k Kind) String() string {
	if !k.known() {
		return fmt.Sprintf("command(%d)", uint8(k))
	}
	return commandKinds[k].name
}

// Level returns the feature level that commands of this kind require. For an
// unknown kind it returns the highest possible Level.
func (k Kind) Level() Level {
	if !k.known() {
		return math.MaxUint64
	}
	return commandKinds[k].level
}

// commandVersion is the format version of every command kind. A replica stops at an
// unknown kind or version and never skips it. A new body layout needs a new kind.
const commandVersion = 1

// Limits on one command. They bound the size of a log entry, so that replicating it
// does not delay heartbeats.
const (
	// MaxCommandBytes is the maximum encoded size of a command, including its header.
	MaxCommandBytes = 4 << 20
	// MaxOperations is the maximum number of operations in a command, counting both
	// branches. It is also the maximum number of conditions.
	MaxOperations = 4096
)

// Header identifies a command by session and sequence number, so that retries can
// be deduplicated. Commands outside any session, such as ticks and
// [KindOpenSession], have the zero Header.
//
// Each running node has one session and may have many commands in flight, in any
// order. A session is never closed. It expires after [SessionTTL] without use, or
// is evicted when the session table is full.
type Header struct {
	// Session is the ID returned by [KindOpenSession].
	Session uint64
	// Sequence numbers the session's commands from 1. A retry repeats the sequence
	// number of the first attempt and gets that attempt's result.
	Sequence uint64
	// Floor is the lowest sequence number whose result the session still waits for; 1
	// <= Floor <= Sequence. Results below it are discarded.
	Floor uint64
}

// Command is a decoded log command. Commands contain only data, never code.
type Command struct {
	// Kind determines which of the other fields are used.
	Kind Kind
	// Header identifies the command within its session.
	Header Header
	// Transaction is the body of KindApply. KindRestore uses only its conditions.
	Transaction
	// Key is the idempotency key of a command with a Transaction, or nil.
	Key *Key
	// Actions are those that a write carries for the audit trail, or the body of a KindAudit or KindAnnounce.
	Actions []Action
	// Elapsed is the duration of a KindTick in milliseconds.
	Elapsed uint64
	// Raise is the target feature level of a KindRaise.
	Raise Level
	// Part is the body of a KindStage.
	Part Part
	// Parts identifies the staged backup of a KindRestore.
	Parts Parts
	// Point is where a KindRestoreAt continues the revisions. That kind also uses Parts
	// and the conditions.
	Point RestorePoint
	// Memory is the most that a KindApplyStaged adds to fsm.State.Memory. That kind also uses Parts
	// and the conditions.
	Memory uint64
	// Path is the item that a KindRevert changes. That kind also uses Parts, Point.Floor, Memory and the conditions.
	Path tree.Path
	// Agreed is the quorum's previous checkpoint in a KindCheckpoint.
	Agreed Checkpoint
}

// Transaction is an atomic if-then-else: conditions, and the operations to apply
// depending on them.
type Transaction struct {
	// Conditions are evaluated first, against the tree before any operation.
	Conditions []Condition
	// Operations are applied in order if all conditions hold. If one fails, none takes
	// effect.
	Operations []Operation
	// Else is applied instead of Operations if a condition fails. It must be empty
	// unless HasElse is true. A CondSearched at the end of Conditions rejects the command instead,
	// and from feature level 10 so does a condition that exceeds a limit.
	Else []Operation
	// HasElse enables the else branch, which may be empty. Without it, a failed
	// condition rejects the command.
	HasElse bool
}

// Validate checks that c is well formed, independently of any state. It returns the
// first problem as an error that wraps [tree.ErrInvalid] or [tree.ErrTooLarge].
func (c Command) Validate() error { return c.ValidateFrom(fromCaller) }

// provenance says where the paths and values of a command come from, and so what is left to validate.
type provenance bool

const (
	fromCaller provenance = false
	// FromDecoder marks paths and values that are valid on their own. Only their combined depth may be too great.
	FromDecoder provenance = true
)

// ValidateFrom is like [Command.Validate]. With [FromDecoder], it omits the checks that the decoder has made.
func (c *Command) ValidateFrom(from provenance) error {
	switch c.Kind {
	case KindOpenSession, KindResolve:
		return nil
	case KindTick, KindRaise, KindCheckpoint, KindAudit, KindAnnounce:
		if c.Header != (Header{}) {
			return fmt.Errorf("%w: a %v command must not belong to a session", tree.ErrInvalid, c.Kind)
		}
		if c.Elapsed > MaxLease {
			return fmt.Errorf("%w: tick of %d ms exceeds the limit of %d ms", tree.ErrTooLarge, c.Elapsed, uint64(MaxLease))
		}
		return nil
	case KindRefresh, KindLeave:
		if c.Header != (Header{Session: c.Header.Session}) {
			return fmt.Errorf("%w: refresh and leave commands must not have a sequence number or floor", tree.ErrInvalid)
		}
		return nil
	case KindStage:
		return c.Part.validate()
	case KindRestore, KindRestoreAt, KindApplyStaged, KindPrepareRestore, KindRevert, KindPrepareRevert:
		if c.Point.Floor > MaxRestoreFloor {
			return fmt.Errorf("%w: restore revision %d exceeds the limit of %d", tree.ErrTooLarge, c.Point.Floor, uint64(MaxRestoreFloor))
		}
		if len(c.Operations) > 0 || c.HasElse {
			return fmt.Errorf("%w: a %v command must not have operations", tree.ErrInvalid, c.Kind)
		}
		return cmp.Or(c.Path.Validate(), c.Transaction.validate(from))
	case KindApply:
		return c.Transaction.validate(from)
	}
	return fmt.Errorf("%w: unknown command kind %d", tree.ErrInvalid, c.Kind)
}

// Validate checks that t is well formed, independently of any state. It returns the
// first problem as an error that wraps [tree.ErrInvalid] or [tree.ErrTooLarge].
func (t Transaction) Validate() error { return t.validate(fromCaller) }

func (t *Transaction) validate(from provenance) error {
	if n := max(len(t.Operations)+len(t.Else), len(t.Conditions)); n > MaxOperations {
		return fmt.Errorf("%w: command has %d operations or conditions, the limit is %d; split it into several writes", tree.ErrTooLarge, n, MaxOperations)
	}
	if len(t.Else) > 0 && !t.HasElse {
		return fmt.Errorf("%w: Else has operations, but HasElse is false", tree.ErrInvalid)
	}
	for i := range t.Conditions {
		if err := t.Conditions[i].validate(from); err != nil {
			return fmt.Errorf("condition %d: %w", i+1, err)
		}
	}
	if err := ValidateOperations("operation", t.Operations, from); err != nil {
		return err
	}
	return ValidateOperations("else operation", t.Else, from)
}

// ValidateOperations checks a list of operations. An error names an operation by what and its position.
func ValidateOperations(what string, operations []Operation, from provenance) error {
	if len(operations) > 0 && operations[0].OfWritten() {
		return fmt.Errorf("%s 1: %w: %v needs a path: an empty path refers to the previous operation's item, but this is the first operation", what, tree.ErrInvalid, operations[0].Kind)
	}
	for i := range operations {
		if err := operations[i].validate(from); err != nil {
			return fmt.Errorf("%s %d: %w", what, i+1, err)
		}
	}
	return nil
}
