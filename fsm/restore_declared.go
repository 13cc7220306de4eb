package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A backup has the declarations, and the OpDeleteWhenEmpty marks within them, so that a restored recipe
// still disappears with its last item. A restore adds those of the recipes that it preserves, and
// never lowers a sequence.

// exportDeclarations returns the operations that recreate the declarations that keep accepts, and their marks.
func (s State) exportDeclarations(keep func(Declaration) bool) (operations []protocol.Operation) {
	for declaration := range s.Declarations(DeclarationFilter{}) {
		if keep(declaration) {
			operations = append(operations, protocol.Declare{Declaration: declaration}.Operation())
		}
	}
	if len(operations) == 0 {
		return nil
	}
	records, _ := s.Lives.Get(atRecords)
	for _, item := range records.Children() {
		if mark, _ := item.Child(fieldEmpty); emptyMark(mark.Value().Int()) != markedObject {
			continue
		}
		record := decodeLifetime(item)
		if declaration, declared := s.Declared(record.path); declared && s.alive(record) && keep(declaration) {
			operations = append(operations, protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: record.path})
		}
	}
	return operations
}

// Declarations returns the declarations in the backup. One that was taken below [protocol.DeclareLevel] has none.
func (b Backup) Declarations() (declared []Declaration) {
	for _, o := range b.Lives {
		if declare, ok := o.Declare(); ok {
			declared = append(declared, declare.Declaration)
		}
	}
	return declared
}

// Level returns the lowest feature level at which b can be restored.
func (b Backup) Level() protocol.Level {
	level := protocol.LevelOf(b.Lives)
	if level >= protocol.ProtectLevel {
		return level
	}
	if slices.ContainsFunc(b.Lives, func(o protocol.Operation) bool {
		return o.Kind == protocol.OpDeclare || o.Kind == protocol.OpDeleteWhenEmpty
	}) {
		return protocol.DeclareLevel
	}
	return protocol.KindRestore.Level()
}

// carriedDeclarations returns the operations that recreate the declarations of s which can outlast the
// restore of saved. If saved has an item at such a path, its own declarations decide. Without one, that
// item may be data, and the recipe's next write examines it. From NestingLevel on, a live recipe claims no data.
func (s State) carriedDeclarations(saved *tree.Tree) []protocol.Operation {
	return s.exportDeclarations(func(d Declaration) bool {
		item, inBackup := saved.Get(d.Path)
		return !inBackup || d.Class == protocol.ClassLive && s.Level >= protocol.NestingLevel || d.Class == protocol.ClassSequence && item.Kind() == tree.Int
	})
}

// continueSequences returns t, the tree of a backup with the declarations saved, with each sequence at least
// as high as it has ever been.
//
// s knows that value for its own sequences. Nothing records it for those of a cluster that is gone, so they
// continue at the floor of the revisions, which for the same reason is the time in microseconds.
func (s State) continueSequences(t *tree.Tree, saved []Declaration, point protocol.RestorePoint) *tree.Tree {
	edit := t.Edit()
	raise := func(path tree.Path, least int64) {
		if item, _ := edit.Get(path); item.Kind() == tree.Int && item.Value().Int() < least {
			_ = edit.Set(path, tree.IntValue(least)) // the item exists
		}
	}
	for _, d := range saved {
		if d.Class == protocol.ClassSequence && (point.Foreign || !s.declarations().has(d)) {
			raise(d.Path, int64(point.Floor))
		}
	}
	for d := range s.Declarations(DeclarationFilter{}) {
		if current, _ := s.Tree.Get(d.Path); d.Class == protocol.ClassSequence && current.Kind() == tree.Int {
			if _, inBackup := edit.Get(d.Path); !inBackup {
				s.copyItem(edit, d.Path)
			}
			raise(d.Path, current.Value().Int())
		}
	}
	return edit.Tree()
}

// PausedKey is the key of the integer that pauses a recipe of [protocol.ClassProgress]. A pause is an operator's order and not
// progress, so from [protocol.NestingLevel] on a restore keeps that child of the recipe.
const PausedKey = "paused"

// keepPauses returns b, whose own declarations are saved, with the pauses of s. It omits a pause whose place
// has another use in b.
func (s State) keepPauses(b Backup, saved []Declaration) Backup {
	if s.Level < protocol.NestingLevel {
		return b
	}
	kinds := make(map[string]string, len(saved))
	for _, d := range saved {
		kinds[d.Path.String()] = d.Kind
	}
	edit, kept := b.Tree.Edit(), pathSet{}
	for d := range s.declarations().all() {
		at := d.Path.Child(PausedKey)
		if pause, _ := s.Tree.Get(at); d.Class != protocol.ClassProgress || pause.Kind() != tree.Int {
			continue
		}
		item, _ := edit.Get(d.Path)
		kind, declared := kinds[d.Path.String()]
		if (!declared || kind == d.Kind) && item.Kind() != tree.Array && !has(item, PausedKey) && s.copyItem(edit, at) {
			kept.add(d.Path)
		}
	}
	if len(kept) > 0 {
		b.Tree, b.Lives = edit.Tree(), append(b.Lives, s.exportDeclarations(func(d Declaration) bool { return kept.has(d.Path) })...)
	}
	return b
}
