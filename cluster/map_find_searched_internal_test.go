package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type searchedCard struct {
	Column int `json:"column"`
	Rank   int `json:"rank"`
}

var searchedCards = NewMap[searchedCard](nil, tree.Path{"cards"})

func cardPath(keys ...string) tree.Path { return tree.Path{"cards"}.Child(keys...) }

func inColumn(column int) Search { return Search{Where: tree.Field("column").Equals(column)} }

// txAt begins a transaction on base, in a cluster at the given level.
func txAt(base *tree.Tree, level protocol.Level) *Tx {
	return newTx(base, base.Revision(), func() fsm.State { return fsm.State{Tree: base, Settings: tree.New(), Level: level} })
}

// treeAfter returns base after ops, each of which has its own revision or fails.
func treeAfter(base *tree.Tree, ops ...Op) *tree.Tree {
	tx := txAt(base, protocol.KnownLevel)
	for _, op := range ops {
		_ = tx.Do(op)
	}
	return tx.draft.Tree()
}

// commitsOn reports whether a member with the tree later would accept the reads of tx.
func commitsOn(t *testing.T, tx *Tx, later *tree.Tree) bool {
	t.Helper()
	tx.fitSearches()
	command := protocol.Transaction{Conditions: tx.conditions()}
	err := command.Validate()
	if err != nil || tx.err != nil {
		t.Fatalf("the read set is invalid: %v, %v", err, tx.err)
	}
	return fsm.NewView(later).Hold(command.Conditions)
}

func hasCondition(tx *Tx, kind protocol.ConditionKind) bool {
	return slices.ContainsFunc(tx.conditions(), func(c protocol.Condition) bool { return c.Kind == kind })
}

func randomCardWrites(r *rand.Rand, count int) (ops []Op) {
	for range count {
		key, card := fmt.Sprint("k", r.IntN(10)), searchedCard{r.IntN(4), r.IntN(4)}
		switch r.IntN(20) {
		case 0:
			ops = append(ops, Put(cardPath(), map[string]searchedCard{key: card}))
		case 1, 2:
			ops = append(ops, Set(cardPath(), map[string]any{key: map[string]int{"rank": card.Rank}}))
		case 3, 4, 5:
			ops = append(ops, Delete(cardPath(key)))
		case 6, 7, 8:
			ops = append(ops, Set(cardPath(key, "column"), card.Column))
		case 9, 10, 11:
			ops = append(ops, Add(cardPath(key, "rank"), 1))
		default:
			ops = append(ops, Put(cardPath(key), card))
		}
	}
	return ops
}

// A transaction is serializable if it would find the same when it ran at its commit. The level below protocol.SearchLevel
// shows how many conflicts are needed.
func TestSearchThatCommitsFindsTheSameAtItsCommit(t *testing.T) {
	commits, rounds := map[protocol.Level]int{}, tier.Pick(600, 30_000)
	for seed := range rounds {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		base, own := treeAfter(tree.New(), randomCardWrites(r, r.IntN(20))...), randomCardWrites(r, r.IntN(3))
		later := treeAfter(base, randomCardWrites(r, 1+r.IntN(2))...)
		search := Search{
			Where:   tree.And(tree.Field("column").Below(1+r.IntN(3)), tree.Field("rank").AtLeast(r.IntN(3))),
			OrderBy: []string{"", "rank"}[r.IntN(2)], Descending: r.IntN(2) == 0, Limit: r.IntN(3),
		}
		run := func(on *tree.Tree, level protocol.Level) (*Tx, string) {
			tx := txAt(on, level)
			err := tx.Do(own...)
			if err != nil {
				t.Fatal(err)
			}
			page, err := searchedCards.FindIn(tx, search)
			found := fmt.Sprint(err, page.Next != "")
			for _, entry := range page.Entries {
				found += fmt.Sprint(" ", entry.Key, entry.Value)
			}
			return tx, found
		}
		for _, level := range []protocol.Level{protocol.SearchLevel - 1, protocol.SearchLevel} {
			tx, found := run(base, level)
			if !commitsOn(t, tx, later) {
				continue
			}
			commits[level]++
			_, serial := run(later, level)
			if found != serial {
				t.Fatalf("seed %d, level %d: the transaction found %s and commits where it would find %s", seed, level, found, serial)
			}
		}
	}
	if former := commits[protocol.SearchLevel-1]; former < rounds/4 || commits[protocol.SearchLevel] < former*98/100 {
		t.Errorf("of %d transactions, these commit at each level: %v", rounds, commits)
	}
}

func TestSearchIsRepeatedWhereChangesCannotValidateIt(t *testing.T) {
	one := Put(cardPath("a"), searchedCard{Column: 1})
	longKeys := map[string]searchedCard{}
	for i := range 40 {
		longKeys[fmt.Sprint(i, strings.Repeat("k", 1000))] = searchedCard{Column: 1}
	}
	for name, test := range map[string]struct {
		level       protocol.Level
		stored, own []Op
		byChanges   bool
	}{
		"ordinary":       {protocol.SearchLevel, []Op{one}, nil, true},
		"lower level":    {protocol.SearchLevel - 1, []Op{one}, nil, false},
		"missing map":    {protocol.SearchLevel, nil, []Op{one}, false},
		"link":           {protocol.SearchLevel, []Op{one, Put(cardPath("b", "see"), tree.LinkValue(tree.Path{"x"}))}, nil, false},
		"40 kB of keys":  {protocol.SearchLevel, []Op{Put(cardPath(), longKeys)}, nil, false},
		"put that keeps": {protocol.SearchLevel, []Op{one}, NewRef[struct{ B searchedCard }](nil, cardPath()).PutOps(struct{ B searchedCard }{}), false},
		"own write only": {protocol.SearchLevel, []Op{Put(cardPath(), struct{}{})}, []Op{one}, true},
	} {
		base := treeAfter(tree.New(), test.stored...)
		tx := txAt(base, test.level)
		_ = tx.Do(test.own...)
		_, err := searchedCards.FindIn(tx, inColumn(1))
		if err != nil || hasCondition(tx, protocol.CondResult) == test.byChanges || !commitsOn(t, tx, base) {
			t.Errorf("%s: the read set is %v (%v); want one that holds, and no scan: %t", name, tx.conditions(), err, test.byChanges)
		}
		if commitsOn(t, tx, treeAfter(base, Put(cardPath("z"), searchedCard{Column: 1}))) {
			t.Errorf("%s: a new match does not conflict", name)
		}
		if test.level >= protocol.SearchLevel && commitsOn(t, tx, treeAfter(base, Put(cardPath("z", "Column"), 1))) {
			t.Errorf("%s: a new match with a key in another case does not conflict", name)
		}
	}
}

func TestLinkBesideTheSearchedFieldsDoesNotConflict(t *testing.T) {
	linked := func(key string) Op {
		return Put(cardPath(key), map[string]any{"column": 2, "author": tree.Path{"users", "ann"}})
	}
	for name, stored := range map[string]Op{"first link": Put(cardPath("a"), searchedCard{}), "further link": linked("a")} {
		base := treeAfter(tree.New(), stored)
		tx := txAt(base, protocol.SearchLevel)
		_, err := searchedCards.FindIn(tx, inColumn(1))
		if err != nil || !commitsOn(t, tx, treeAfter(base, linked("b"))) {
			t.Errorf("%s: an entry that does not match conflicts (%v)", name, err)
		}
	}
}

func TestProvisionalKeyDoesNotBoundASearch(t *testing.T) {
	base := treeAfter(tree.New(), Put(cardPath("a"), searchedCard{}))
	tx, create := txAt(base, protocol.SearchLevel), Create(cardPath(), searchedCard{Column: 1})
	_ = tx.Do(create, create)
	_, _ = searchedCards.FindIn(tx, Search{Where: inColumn(1).Where, Limit: 1})
	// The rival's key sorts after the provisional keys, but before the real ones.
	later := treeAfter(base, Add(tree.Path{"n"}, 1), Add(tree.Path{"n"}, 1), Add(tree.Path{"n"}, 1), create)
	if commitsOn(t, tx, later) {
		t.Error("the transaction commits, although a rival's entry has become the first match")
	}
}

func TestSearchDoesNotFollowPendingWrites(t *testing.T) {
	committed := treeAfter(tree.New(), Put(cardPath("a"), searchedCard{Column: 1}))
	tx := txAt(treeAfter(committed, Set(cardPath("a", "column"), 2)), protocol.SearchLevel)
	tx.committed = committed.Revision()
	_, _ = searchedCards.FindIn(tx, inColumn(1))
	if !tx.needsCommitted {
		t.Error("the attempt counts, although it misses a match if the pending write fails")
	}
}

func TestMoreSearchesThanConditionsDependOnTheWholeMap(t *testing.T) {
	base := treeAfter(tree.New(), Put(cardPath("a"), searchedCard{Column: -1}), Put(tree.Path{"other"}, 1))
	tx := txAt(base, protocol.SearchLevel)
	tx.Get(tree.Path{"other"})
	for column := range protocol.MaxOperations {
		_, _ = searchedCards.FindIn(tx, inColumn(column))
	}
	if !commitsOn(t, tx, base) {
		t.Error("the transaction conflicts without a write")
	}
	for _, op := range []Op{Put(cardPath("b"), searchedCard{Column: 7}), Put(tree.Path{"other"}, 2)} {
		if commitsOn(t, tx, treeAfter(base, op)) {
			t.Errorf("the transaction commits after %v", op)
		}
	}
}
