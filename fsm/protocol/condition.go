package protocol

import (
	"crypto/sha256"
	"fmt"

	"example.com/gstate/tree"
)

// ConditionKind is the type of a [Condition]. Kinds are written to the log, so a
// number is never reused.
type ConditionKind uint8

const (
	// CondExists requires that the item exists.
	CondExists ConditionKind = 1
	// CondMissing requires that the item does not exist.
	CondMissing ConditionKind = 2
	// CondUnmodified requires that the item exists and that neither it nor any
	// descendant changed after Revision. It fails if Revision is greater than the
	// tree's revision.
	CondUnmodified ConditionKind = 3
	// CondEquals requires that the item's whole value equals Value. Unlike
	// CondUnmodified, it does not detect an item that was removed and recreated with
	// the same value. From feature level 3 on, it compares as [tree.Item.Equivalent] does.
	CondEquals ConditionKind = 4
	// CondItemUnmodified requires that the item exists and was not itself changed after
	// Revision. For an array or object, adding or removing a child counts as a change,
	// but modifying a child does not. It fails if Revision is greater than the tree's
	// revision.
	CondItemUnmodified ConditionKind = 5
	// CondHeld requires that the item exists and was created at Revision. For a lock,
	// that revision is the holder's fencing token.
	CondHeld ConditionKind = 6
	// CondResult requires that the hash of the result of Query equals Sum. Every
	// replica evaluates the query. The command fails with [CodeTooLarge] if its queries
	// exceed [MaxQueryWork].
	CondResult ConditionKind = 7
	// CondNoNewData requires that no leaf or empty array at or below Path was written after Revision, except
	// within the recipes below Path whose class is not [ClassData]. It does not detect a removal, and searches
	// about a million items. It fails if Revision is greater than the tree's revision, and requires [NoNewDataLevel].
	//
	// It is exported for gstate's own packages.
	CondNoNewData ConditionKind = 8
	// CondFieldsUnmodified is like CondUnmodified for an object, but ignores the children that are not among Fields.
	// It requires [KeepLevel].
	//
	// It is exported for gstate's own packages.
	CondFieldsUnmodified ConditionKind = 9
	// CondSearched requires that the item is an object, and that no change after Revision can have affected Searched;
	// see [tree.SearchCheck]. It also fails if the changes are too many to test, and requires [SearchLevel].
	//
	// It is exported for gstate's own packages.
	CondSearched ConditionKind = 10
)

// conditionKinds is indexed by ConditionKind. Index 0 is unused.
var conditionKinds = [...]struct {
	name string
	// revision is the word that precedes the revision in String. It is empty if the
	// kind has no revision.
	revision string
	// level is the feature level that the kind requires.
	level Level
}{
	CondExists:           {name: "exists"},
	CondMissing:          {name: "missing"},
	CondUnmodified:       {name: "unmodified", revision: "since"},
	CondEquals:           {name: "equals"},
	CondItemUnmodified:   {name: "item-unmodified", revision: "since"},
	CondHeld:             {name: "held", revision: "by token"},
	CondResult:           {name: "result"},
	CondNoNewData:        {name: "no-new-data", revision: "since", level: NoNewDataLevel},
	CondFieldsUnmodified: {name: "fields-unmodified", revision: "since", level: KeepLevel},
	CondSearched:         {name: "searched", revision: "at", level: SearchLevel},
}

// Known reports whether this release has the kind.
func (k ConditionKind) Known() bool { return k > 0 && int(k) < len(conditionKinds) }

// String returns the kind's name, such as "unmodified".
func (k ConditionKind) String() string {
	if !k.Known() {
		return fmt.Sprintf("condition(%d)", uint8(k))
	}
	return conditionKinds[k].name
}

// ConditionKindOf returns the kind with the given name and reports whether there is
// one.
//
// It is exported for gstate's own packages.
func ConditionKindOf(name string) (ConditionKind, bool) {
	for kind, known := range conditionKinds {
		if kind > 0 && known.name == name {
			return ConditionKind(kind), true
		}
	}
	return 0, false
}

// CarriesRevision reports whether conditions of this kind use [Condition].Revision.
func (k ConditionKind) CarriesRevision() bool { return k.Known() && conditionKinds[k].revision != "" }

// Condition is a precondition of a transaction. It is evaluated when the command is
// applied, so every replica reaches the same result.
type Condition struct {
	// Kind is the test to perform.
	Kind ConditionKind
	// Path is the item to test. It must be empty for CondResult, whose query has its
	// own path.
	Path tree.Path
	// Revision is used by CondUnmodified, CondItemUnmodified, CondHeld and CondNoNewData.
	Revision uint64
	// Value is the expected value for CondEquals.
	Value tree.Value
	// Query is the query that CondResult evaluates.
	Query tree.Query
	// Sum is the expected hash of the query's result, from [SumResult].
	Sum ResultSum
	// Fields names the fields that CondFieldsUnmodified tests.
	//
	// It is exported for gstate's own packages.
	Fields []string
	// Stored is the number of children that were among Fields at Revision.
	//
	// It is exported for gstate's own packages.
	Stored uint64
	// Searched is the search of a CondSearched.
	//
	// It is exported for gstate's own packages.
	Searched *tree.Searched
}

// MaxQueryWork is the total work allowed for the queries in one command's
// conditions, in the units of [tree.Query.EvalWithin]. A replica applies nothing
// else while it evaluates them. At feature level 0 the limit applies to each query
// separately. Below level 2 every item counts as one unit regardless of its size.
const MaxQueryWork = 1 << 18

// String describes the test without its path, such as "unmodified since 7".
func (c Condition) String() string {
	if c.Kind.CarriesRevision() {
		return fmt.Sprintf("%v %s %d", c.Kind, conditionKinds[c.Kind].revision, c.Revision)
	}
	return c.Kind.String()
}

// At returns the path that the condition tests.
func (c Condition) At() tree.Path {
	if c.Kind == CondResult {
		return c.Query.Path()
	}
	return c.Path
}

// Validate checks that c is well formed, independently of any state. The error
// wraps [tree.ErrInvalid] or [tree.ErrTooLarge].
func (c Condition) Validate() error { return c.validate(fromCaller) }

func (c *Condition) validate(from provenance) error {
	if !c.Kind.Known() {
		return fmt.Errorf("%w: unknown %v", tree.ErrInvalid, c.Kind)
	}
	if c.Kind == CondResult && len(c.Path) > 0 {
		return fmt.Errorf("%w: a result condition must not have a path; set the path in its query", tree.ErrInvalid)
	}
	if len(c.Fields) > MaxFields {
		return fmt.Errorf("%w: a condition has %d fields, the limit is %d", tree.ErrTooLarge, len(c.Fields), MaxFields)
	}
	if from == FromDecoder && c.Kind != CondResult && c.Kind != CondSearched {
		return nil
	}
	if err := c.At().Validate(); err != nil {
		return err
	}
	switch c.Kind {
	case CondResult:
		return tree.Internals.CheckPortable(c.Query)
	case CondEquals:
		return c.Value.Validate()
	case CondSearched:
		return validateSearched(c.Searched)
	}
	return nil
}

// ResultSum is the SHA-256 hash of a query result, including whether the result
// exists. It keeps a condition small however large the result is.
type ResultSum [sha256.Size]byte

// SumResult returns the hash of a result returned by [tree.Query.Eval].
func SumResult(value tree.Value, exists bool) ResultSum {
	if !exists {
		return sha256.Sum256([]byte{0})
	}
	hash := sha256.New()
	hash.Write([]byte{1})
	_ = tree.Internals.WriteValue(hash, value) // hash writes never fail
	return ResultSum(hash.Sum(nil))
}
