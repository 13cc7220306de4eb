package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"

	"example.com/gstate/tree"
)

// Code is the outcome of a command. Codes are stored in snapshots and sent between
// nodes, so a number is never reused.
type Code uint8

// Command outcomes. Every code except CodeOK means that this attempt changed
// nothing in the tree.
const (
	// CodeOK means that the command succeeded.
	CodeOK Code = 0
	// CodeNotFound means that a required item, session lease or staged backup does not
	// exist.
	CodeNotFound Code = 1
	// CodeExists means that an item exists that must not.
	CodeExists Code = 2
	// CodeConflict means that a condition failed because the item or query result has
	// changed or has a different value.
	CodeConflict Code = 3
	// CodeInvalid means that the command is malformed or is not allowed at the
	// cluster's feature level.
	CodeInvalid Code = 4
	// CodeTooLarge means that a limit was exceeded. If the limit is one of the
	// cluster's [Settings], [Answer].Results identifies it.
	CodeTooLarge Code = 5
	// CodeUnknownSession means that the session was never opened, has expired or was
	// evicted. An earlier attempt may have been applied.
	CodeUnknownSession Code = 6
	// CodeAnswered means that the sequence number is below the session's floor, so its
	// result is no longer stored. An earlier attempt may have been applied.
	CodeAnswered Code = 7
	// CodeWrongKind means that the operation does not apply to the kind of item at its
	// path.
	CodeWrongKind Code = 8
	// CodeGivenUp means that a [KindResolve] command cancelled the command before it
	// arrived. It will never be applied.
	CodeGivenUp Code = 9
	// CodeQuota means that the write would exceed a quota. [Answer].Results has the
	// details; see [QuotaError].
	CodeQuota Code = 10
	// CodeKeyReused means that the command's [Key] belongs to another request.
	CodeKeyReused Code = 11
	// CodeProtected means that the operation would replace a leaf that [Operation].Protected covers.
	CodeProtected Code = 12
	// CodeRecipeInUse means that the operation would overwrite an entry of a recipe of [ClassLive], a sequence, or the tasks
	// or the pause of a queue, or make the entry of a recipe permanent.
	CodeRecipeInUse Code = 13
	// CodeInArray means that the operation would give a new lifetime to an item in an array.
	CodeInArray Code = 14
)

// Errors for command outcomes, in addition to those of package tree.
var (
	// ErrConflict means that a condition was false when the command was applied, or that a move or a
	// revert would have removed an item with a new lifetime.
	ErrConflict = errors.New("conflict: the state has changed")
	// ErrUnknownSession means that the session was never opened, has expired or was
	// evicted. This attempt did nothing, but an earlier one may have been applied.
	ErrUnknownSession = errors.New("unknown session")
	// ErrAnswered means that the command's result is no longer stored. This attempt did
	// nothing, but an earlier one may have been applied.
	ErrAnswered = errors.New("the result for this sequence number is no longer stored")
	// ErrGivenUp means that the command was cancelled before it arrived and will never
	// be applied.
	ErrGivenUp = errors.New("cancelled: the write was not applied and never will be")
	// ErrKeyReused means that the command's [Key] belongs to another request. It matches
	// [tree.ErrInvalid].
	ErrKeyReused = fmt.Errorf("%w: the idempotency key was already used for a different request", tree.ErrInvalid)
	// ErrProtected is the error of [CodeProtected]. It matches [ErrWrongKind].
	ErrProtected = fmt.Errorf("%w: an item on the path is a leaf, and replacing it needs write permission on that item", ErrWrongKind)

	ErrRecipeInUse = fmt.Errorf("%w: the value would overwrite a lock or a similar recipe that is in use, a queue with tasks or dead letters, a paused queue, a schedule, a reaction or an ID generator; keep the recipe outside the item, write only the item's other fields, or delete the recipe first", ErrWrongKind)
	ErrInArray     = fmt.Errorf("%w: an item in an array cannot have a lifetime or own another item, because elements are renumbered; store the elements in an object", ErrWrongKind)
)

// sentinels maps each code to its sentinel error.
var sentinels = map[Code]error{
	CodeNotFound:       tree.ErrNotFound,
	CodeExists:         tree.ErrExists,
	CodeConflict:       ErrConflict,
	CodeInvalid:        tree.ErrInvalid,
	CodeTooLarge:       tree.ErrTooLarge,
	CodeUnknownSession: ErrUnknownSession,
	CodeAnswered:       ErrAnswered,
	CodeWrongKind:      ErrWrongKind,
	CodeGivenUp:        ErrGivenUp,
	CodeQuota:          ErrQuota,
	CodeKeyReused:      ErrKeyReused,
	CodeProtected:      ErrProtected,
	CodeRecipeInUse:    ErrRecipeInUse,
	CodeInArray:        ErrInArray,
}

// Err returns the sentinel error for c, or nil for CodeOK. For an unknown code the
// error wraps [tree.ErrVersion].
func (c Code) Err() error {
	if c == CodeOK {
		return nil
	}
	if err, ok := sentinels[c]; ok {
		return err
	}
	return fmt.Errorf("%w: result code %d is not supported by this release", tree.ErrVersion, c)
}

// CodeOf maps a rejection to its code. An error can match several sentinels (an
// encoding can be corrupt because it exceeds a limit), so the order of the cases is
// part of the replicated behavior and must not change. The default is CodeInvalid.
func CodeOf(err error) Code {
	switch {
	case errors.Is(err, tree.ErrNotFound):
		return CodeNotFound
	case errors.Is(err, tree.ErrExists):
		return CodeExists
	case errors.Is(err, tree.ErrTooLarge):
		return CodeTooLarge
	case errors.Is(err, ErrProtected):
		return CodeProtected
	case errors.Is(err, ErrRecipeInUse):
		return CodeRecipeInUse
	case errors.Is(err, ErrInArray):
		return CodeInArray
	case errors.Is(err, ErrWrongKind):
		return CodeWrongKind
	case errors.Is(err, ErrConflict):
		return CodeConflict
	}
	return CodeInvalid
}

// Answer is the result of one command. The session stores it until the client
// acknowledges it by advancing [Header].Floor. [Answer.Explain] converts it to an
// error.
type Answer struct {
	// Code is the outcome.
	Code Code
	// Else reports that a condition failed and the [Transaction].Else branch was taken.
	// At identifies that condition, unless the else branch failed too.
	Else bool
	// At is the 1-based position of the condition or operation that failed, counting
	// the conditions first and then the operations of the branch taken. It is 0 if no
	// single one failed.
	At uint32
	// Revision is the tree's revision after the command. If the command changed the
	// tree, this is the revision of that change.
	Revision uint64
	// Detail is the new session's ID for [KindOpenSession], or the newest revision at
	// the path of a failed condition. Otherwise it is 0.
	Detail uint64
	// Results holds the result of each operation in the branch taken, by position: the
	// new number for OpAdd, OpMin and OpMax, the index for OpAppend, the key for
	// OpCreate, and null otherwise. Trailing nulls are omitted. If a quota or setting
	// rejected the command, Results holds one object that describes the limit.
	Results []tree.Value
}

// AddResult records the result of the operation at the given position.
func (a *Answer) AddResult(place int, result tree.Value) {
	if result.Kind() == tree.Null {
		return
	}
	for len(a.Results) < place {
		a.Results = append(a.Results, tree.NullValue())
	}
	a.Results = append(a.Results, result)
}

// An Answer is encoded as Code and Else (1 byte each), Revision, At and Detail
// (uvarints), and the list of Results, each by tree.Internals.AppendValue.

// AppendAnswer appends the encoded answer to dst.
func AppendAnswer(dst []byte, a Answer) []byte {
	dst = append(dst, byte(a.Code), FlagByte(a.Else))
	dst = binary.AppendUvarint(dst, a.Revision)
	dst = binary.AppendUvarint(dst, uint64(a.At))
	dst = binary.AppendUvarint(dst, a.Detail)
	dst = binary.AppendUvarint(dst, uint64(len(a.Results)))
	for _, result := range a.Results {
		dst = tree.Internals.AppendValue(dst, result)
	}
	return dst
}

// AppendAnswers appends the encoded list of answers to dst and returns the extended
// slice.
func AppendAnswers(dst []byte, answers []Answer) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(answers)))
	for _, answer := range answers {
		dst = AppendAnswer(dst, answer)
	}
	return dst
}

// DecodeAnswers decodes a list written by [AppendAnswers]. Malformed input returns
// an error that wraps [tree.ErrCorrupt] and never causes a panic.
func DecodeAnswers(data []byte) ([]Answer, error) {
	d := Decoder{Rest: data}
	answers := ReadList(&d, Unlimited, DecodeAnswer)
	if err := d.End(); err != nil {
		return nil, fmt.Errorf("decode command results: %w", err)
	}
	return answers, nil
}

// DecodeAnswer reads what [AppendAnswer] has written.
func DecodeAnswer(d *Decoder) Answer {
	return Answer{
		Code:     Code(d.byte()),
		Else:     d.Flag(),
		Revision: d.Uvarint(),
		At:       d.uint32(),
		Detail:   d.Uvarint(),
		Results:  ReadList(d, MaxOperations, (*Decoder).value),
	}
}
