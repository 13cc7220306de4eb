package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func viewOf(base *tree.Tree) *Tx {
	return newTx(base, base.Revision(), nil)
}

func randomSeatWrite(r *rand.Rand) Op {
	seats := tree.Path{"hall", "seats"}
	key := fmt.Sprint(r.IntN(6))
	seat, value := seats.Child(key), map[string]any{"free": r.IntN(2) == 0, "row": r.IntN(4), "note": r.IntN(2)}
	ops := []Op{
		Put(seat, value), Put(seat, value), Insert(seat, value), Remove(seat), Delete(seat), Put(seat, 1),
		Put(seat.Child("free"), r.IntN(2) == 0), Update(seat.Child("free"), false), Add(seat.Child("row"), 1), Add(seat.Child("note"), 1),
		Set(seats[:1], map[string]any{"seats": map[string]any{key: map[string]bool{"free": true}}}),
		Append(seat.Child("tags"), r.IntN(2)), Insert(seat.Child("tags").Child("x"), 1), KeepWhile(seat, seats.Child("0")),
	}
	return ops[r.IntN(len(ops))]
}

// The oracle runs the same steps on the later tree.
func TestValidatedAttemptWouldLearnTheSameAgain(t *testing.T) {
	tier.Long(t)
	var queries []tree.Query
	for _, text := range []string{
		`hall.seats[free = true limit 1] $key`, `hall.seats[free = true] $count`, `hall.seats[] $count`, `hall.seats[free = true] {note}`,
		`hall.seats[order -row limit 2] {note}`, `hall.seats[order row] $key`, `hall.seats[offset 2 limit 1] {free}`, `hall.seats {}`,
		`hall.seats[free = true and row > 1 offset 1 limit 1] $count`, `hall.seats[order -$key limit 2] {row}`, `hall.seats`,
		`hall {seats[free = true limit 1 keyed] {row}}`, `hall[] $key`, `hall[match *.*.row limit 2] $key`,
		`best {# {hall {seats[free = true limit 1] $key}}}`, `best[free = true limit 1] $key`,
	} {
		query, err := tree.ParseQueryText(text)
		if err != nil {
			t.Fatal(text, err)
		}
		queries = append(queries, query)
	}
	changed := func(base *tree.Tree, r *rand.Rand, writes int) *tree.Tree {
		tx := viewOf(base)
		_ = tx.Put(tree.Path{"best"}, tree.LinkValue(tree.Path{"hall", "seats"}))
		for range writes {
			_ = tx.Do(randomSeatWrite(r))
		}
		return tx.draft.Tree()
	}
	seeds := tier.Pick(1500, 40000)
	validated := 0
	for seed := range uint64(seeds) {
		run := func(base *tree.Tree) (tx *Tx, learned []string) {
			r, tx := rand.New(rand.NewPCG(seed, 1)), viewOf(base)
			query := queries[r.IntN(len(queries))]
			for range 1 + r.IntN(3) {
				learned = append(learned, fmt.Sprint(tx.Do(randomSeatWrite(r)) == nil))
				switch r.IntN(6) {
				case 0:
					learned = append(learned, tx.Keys(tree.Path{"hall", "seats"})...)
				case 1, 2, 3:
					learned = append(learned, query.Text(), fmt.Sprint(tx.Query(query)))
				}
			}
			return tx, learned
		}
		r := rand.New(rand.NewPCG(seed, 2))
		base := changed(tree.New(), r, 14)
		later := changed(base, r, 1+r.IntN(2))
		if tx, learned := run(base); tx.repeatsOn(later) {
			validated++
			if _, again := run(later); !slices.Equal(learned, again) {
				t.Fatalf("seed %d: %v validates %q, but a new attempt learns %q", seed, tx.conditions(), learned, again)
			}
		}
	}
	if validated < seeds/3 {
		t.Errorf("only %d of %d attempts are validated", validated, seeds)
	}
}
