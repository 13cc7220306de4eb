package cluster

import (
	"fmt"
	"iter"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// Declaration records that a path belongs to a recipe, such as a lock or a queue. It has the Path, the
// recipe's Kind, and the Class that selects what a revert and a restore do with the recipe's items.
type Declaration = protocol.Declaration

// Class says what the items of a recipe mean, and so how [Node.Revert] and [Node.Restore] treat them.
type Class = protocol.Class

// Values of [Class].
const (
	// ClassData items are reverted and restored like any others.
	ClassData = protocol.ClassData
	// ClassLive items describe running processes. They are leased or owned, and a revert and a restore
	// keep them. Permanent items beside them are ordinary data.
	ClassLive = protocol.ClassLive
	// ClassProgress items record what work is done. The revert of an ancestor leaves them alone, and a
	// restore replaces them, except for an integer child "paused". From feature level 10, a value that overwrites
	// an ancestor must not omit them; see [Put].
	ClassProgress = protocol.ClassProgress
	// ClassSequence is one integer that neither a revert nor a restore lowers.
	ClassSequence = protocol.ClassSequence
)

// Recipe describes a recipe to [Declare] and [Consume]. Package recipe has the usual recipes; only
// programs that build their own need this type.
//
// Add [Declare] to each write that may create the recipe's item. Add [Consume] instead if the write must also
// succeed in a full cluster:
//
//	slots := cluster.Recipe{Path: tree.Path{"slots"}, Kind: "slots", Class: cluster.ClassLive}
//	entry := slots.Path.Child(rand.Text())
//	_, err := node.Apply(ctx, cluster.Insert(entry, true), cluster.Expire(entry, time.Minute),
//		cluster.DeleteWhenEmpty(slots.Path), cluster.Consume(slots))
//
// A recipe of [ClassLive] owns its leased and owned items, and one of [ClassProgress] its whole subtree. Choose a
// kind that package recipe does not use, because those kinds own only the children that the package's comment
// lists. If your program stored items at the path before it used declarations, set Accepts to a function that
// recognizes those items.
type Recipe struct {
	// Path is where the recipe stores its items.
	Path tree.Path
	// Kind names the recipe, with 1 to 64 lowercase letters, digits, dots and hyphens. A cluster has at most
	// 64 kinds at one time. The kinds of package recipe imply the layouts of those recipes.
	Kind string
	// Class selects what a revert and a restore do with the items.
	Class Class
	// Accepts reports whether an existing item at Path is in the recipe's layout, for example because an
	// earlier release has stored it. It is called on the writing node before each write, and must be quick.
	// If it is nil, the recipe accepts an item that is already declared with its kind, an object that holds
	// only other recipes, or any item where nothing can be recorded; see [Declare]. A live recipe then accepts any
	// object, because its permanent items outlast its declaration.
	Accepts func(Existing) bool
	// Optional lets the write succeed if the path has another use. The write then declares nothing and gets no
	// room. Set it for writes that must not fail for that reason, such as the renewal of a lease.
	Optional bool
}

// Existing is the item that a [Recipe] finds at its path.
type Existing struct {
	// Item is the item in the node's local tree.
	Item tree.Item
	// Declared reports that the item is already declared with the recipe's kind.
	Declared bool

	path  tree.Path
	state *fsm.State
}

// Leased reports whether the item's child with the given key has a lease or is ephemeral.
func (e Existing) Leased(key string) bool {
	if e.state == nil {
		return false
	}
	if _, leased := e.state.Lease(e.path.Child(key)); leased {
		return true
	}
	ephemeral, _ := e.state.Owners(e.path.Child(key))
	return ephemeral
}

// Nested reports whether the item's child with the given key is or contains another recipe. A leased descendant
// counts as one, because not every lock is declared during an upgrade.
func (e Existing) Nested(key string) bool {
	return e.state != nil && e.state.HoldsRecipe(e.path.Child(key))
}

// onlyNested reports whether the item exists only as the parent of other recipes.
func (e Existing) onlyNested() bool {
	for key := range e.Item.Children() {
		if !e.Nested(key) {
			return false
		}
	}
	return e.Item.Len() > 0
}

// DeletedWhenEmpty reports whether the item has the mark of [DeleteWhenEmpty].
func (e Existing) DeletedWhenEmpty() bool { return e.state != nil && e.state.DeletedWhenEmpty(e.path) }

// Declare returns an operation that declares the path of r. Add it, in any position, to the write that
// creates the recipe's first item. The declaration ends when the item at the path is deleted, or with the last
// leased or owned item of a live recipe, so declare the path in every write that might begin the recipe. Other
// writes and other recipes below a declared path stay allowed.
//
// The write fails with [ErrWrongKind], and the error names the present use, if the path holds data that
// [Recipe].Accepts rejects, is declared with another kind, or lies among the items of a recipe, such as a queue's tasks.
//
// Nothing is recorded for a path with more than 62 keys.
// The writing node still refuses a path whose data [Recipe].Accepts rejects.
func Declare(r Recipe) Op { return declareOp(r, protocol.NeedNone) }

// Consume is like [Declare], and marks the whole write as one that coordinates or consumes, such as
// taking a lock or claiming a task. A limit stops producers, never consumers, so the write gets a
// bounded room beyond quotas and the limits on memory and disk space. All recipes share that room.
//
// A write that inserts an item below the path, and in its next operation gives it a lease or an owner, may
// fill the room. Any other may fill three quarters of it, because what it adds does not go away by itself.
func Consume(r Recipe) Op { return declareOp(r, protocol.NeedRoom) }

// ConsumeSpare is like [Consume] for a write that adds what the recipe can do without, such as the
// reason of a failure. It may fill only a quarter of the room. After [ErrQuota], repeat the write
// without the addition.
func ConsumeSpare(r Recipe) Op { return declareOp(r, protocol.NeedSpare) }

// declaration is the part of an Op that the writing node needs to complete an protocol.OpDeclare.
type declaration struct {
	protocol.Declare
	accepts func(Existing) bool
}

func declareOp(r Recipe, need protocol.Need) Op {
	path := slices.Clone(r.Path)
	d := &declaration{Path: path, Kind: r.Kind, Class: r.Class, Optional: r.Optional, Need: need, accepts: r.Accepts}
	// The operation must be valid until Node.send replaces it, or drops it because the path is too deep.
	valid := d.Declare
	valid.Path = path[:min(len(path), protocol.MaxDeclaredDepth)]
	return Op{operation: valid.Operation(), declaration: d}
}

// resolve returns the declaration to send in the given state, or the error that the path has another use.
func (d *declaration) resolve(state *fsm.State) (protocol.Declare, error) {
	declare := d.Declare
	item, exists := state.Tree.Get(d.Path)
	declare.Adopt = item.Created()
	current := *state
	current.Level = max(state.Level, protocol.MinLevel) // a starting node must not refuse by the rules of an earlier level
	if err := current.CheckDeclare(declare); err != nil {
		return d.Declare, err
	}
	outer, covered := state.Declared(d.Path)
	existing := Existing{Item: item, Declared: covered && len(outer.Path) == len(d.Path), path: d.Path, state: state}
	if existing.Declared {
		if declare.Adopt = 0; d.Optional {
			return declare, nil
		}
	} else if covered && owned.IsPart(outer.Kind, d.Path[len(outer.Path)]) {
		return d.Declare, fmt.Errorf("%w: %.200s holds the items of a recipe of kind %q, so kind %q cannot be stored there; choose another path",
			ErrWrongKind, d.Path[:len(outer.Path)+1], outer.Kind, d.Kind)
	}
	if exists && !d.accept(existing) {
		return d.Declare, d.Occupied(item)
	}
	return declare, nil
}

// accept implements Recipe.Accepts and its default.
func (d *declaration) accept(e Existing) bool {
	if d.accepts != nil {
		return d.accepts(e)
	}
	return e.Declared || !d.recordable() || e.onlyNested() || d.Class == ClassLive && e.Item.Kind() == tree.Object
}

// recordable reports whether the cluster can record d.
func (d *declaration) recordable() bool { return len(d.Path) <= protocol.MaxDeclaredDepth }

// DeclarationFilter selects declarations by Kind and by the Prefix of their paths. After continues a listing
// behind an earlier result. The zero value selects all.
type DeclarationFilter = fsm.DeclarationFilter

// Declarations yields the declared paths that filter selects, ordered by kind and then by path. It reads
// the node's local state at the time of the call, and does not block; call [Node.Read] first for a
// linearizable result. It takes time proportional to what it yields.
//
// An empty queue of package recipe counts as declared while it has workers. The list of workers can lag by a moment
// even after Read, and a filter that admits queues takes additional time proportional to that list.
func (n *Node) Declarations(filter DeclarationFilter) iter.Seq[Declaration] {
	state := n.applied.State()
	if !selectsQueues(filter) {
		return state.Declarations(filter)
	}
	return declarationsWith(state, filter, idleQueues(state, n.workers.Queues()))
}

// Declared returns the innermost declaration at or above path in the node's local state, and reports whether there
// is one. It does not block. An empty queue counts as declared while it has workers.
func (n *Node) Declared(path tree.Path) (Declaration, bool) {
	state := n.applied.State()
	d, declared := state.Declared(path)
	for depth := min(len(path), protocol.MaxDeclaredDepth); depth > len(d.Path); depth-- {
		if at := path[:depth]; len(n.queues.Listed(at)) > 0 && admitsIdleQueue(state, at) {
			return queueDeclaration(at), true
		}
	}
	return d, declared
}

// Declarations returns the declared paths in the backup, ordered by kind and then by path. A backup that
// was taken below feature level 5 has none.
func (b Backup) Declarations() []Declaration { return fsm.Backup{Lives: b.lifetimes}.Declarations() }

// CheckRecipe returns the error with which [Declare] would fail in the node's local state, or nil if the path
// of r is free or belongs to that recipe. It changes nothing and does not block.
func (n *Node) CheckRecipe(r Recipe) error {
	d, state := Declare(r).declaration, n.applied.State()
	if _, err := d.resolve(&state); err != nil {
		return d.refused(&state, err)
	}
	return nil
}

// Declarations returns what the operations of both branches declare. Like [Transaction.Access], it is for
// services that authorize their own clients.
func (t Transaction) Declarations() (declared []Declaration) {
	for _, d := range t.declarations() {
		declared = append(declared, d.Declaration)
	}
	return declared
}

// refused returns the error of a write whose declaration failed in the given state.
func (d *declaration) refused(state *fsm.State, cause error) error {
	return &Error{Operation: protocol.OpDeclare.String(), Path: d.Path, Revision: state.Tree.Revision(), Err: cause}
}
