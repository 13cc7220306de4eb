package callers

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// change is the function of an Update.
type change func(int) (int, error)

func (c change) upsert(n int, _ bool) (int, error) { return c(n) }

func becomes(n int) change { return func(int) (int, error) { return n, nil } }

var errFull = errors.New("full")

// updates holds the calls that read, change and write f.path atomically.
var updates = map[string]func(f *fixture, c change) error{
	"Ref.Update":     func(f *fixture, c change) error { return errOf(f.ref().Update(f.ctx, c)) },
	"Ref.Upsert":     func(f *fixture, c change) error { return errOf(f.ref().Upsert(f.ctx, c.upsert)) },
	"Map.Update":     func(f *fixture, c change) error { return errOf(f.items().Update(f.ctx, "x", c)) },
	"Map.Upsert":     func(f *fixture, c change) error { return errOf(f.items().Upsert(f.ctx, "x", c.upsert)) },
	"Setting.Update": func(f *fixture, c change) error { return errOf(f.setting().Update(f.ctx, c)) },
	"Ref.WithTTL":    func(f *fixture, c change) error { return errOf(f.ref().WithTTL(time.Hour).Update(f.ctx, c)) },
	"Ref.UpdateIn": func(f *fixture, c change) error {
		return f.transact(func(tx *cluster.Tx) error { return f.ref().UpdateIn(tx, c) })
	},
	"Ref.UpsertIn": func(f *fixture, c change) error {
		return f.transact(func(tx *cluster.Tx) error { return f.ref().UpsertIn(tx, c.upsert) })
	},
}

func TestConcurrentUpdatesEachSeeTheirOwnValue(t *testing.T) {
	const limit = callers*rounds - 4
	forEach(t, updates, func(f *fixture, update func(*fixture, change) error) {
		f.ok(errOf(f.other.Put(f.ctx, f.path, 0)))
		var writers [limit]atomic.Int32
		repeatedly(func(int) {
			var seen int
			err := update(f, func(n int) (int, error) {
				if seen = n; n == limit {
					return 0, errFull
				}
				return n + 1, nil
			})
			if local := intAt(f.node.Tree(), f.path); errors.Is(err, errFull) {
				f.equal("committed value after the function's error", local, limit)
			} else if f.ok(err) {
				writers[seen].Add(1)
				if local <= seen {
					f.errorf("the node has %d after an update of %d has returned", local, seen)
				}
			}
		})
		for n := range writers {
			f.equal(fmt.Sprint("updates of ", n), int(writers[n].Load()), 1)
		}
	})
}

// The deadlines end calls at every stage, while other calls wait behind them and another node writes the item.
func TestInterruptedUpdatesHaveDefiniteOutcomes(t *testing.T) {
	forEach(t, updates, func(f *fixture, update func(*fixture, change) error) {
		f.ok(f.apply(cluster.Put(f.path, 0)))
		var calls, applied atomic.Int64
		repeatedly(func(caller int) {
			call, hurried := calls.Add(1), *f
			bit := 1 << call
			var err error
			if caller == 0 {
				_, err = f.other.Apply(f.ctx, cluster.Add(f.path, bit))
			} else {
				hurried.ctx = testcluster.Within(f.t, time.Duration(call)*latency*3/2)
				err = update(&hurried, func(n int) (int, error) { return n + bit, nil })
			}
			if unknown := new(cluster.UnknownOutcome); errors.As(err, &unknown) {
				_, err = f.node.Outcome(f.ctx, unknown.ID)
			}
			if err == nil {
				applied.Add(int64(bit))
			}
		})
		time.Sleep(100 * latency)
		f.equal("bits of the applied calls", f.stored(f.path), int(applied.Load()))
	})
}

func TestConcurrentUpdatesKeepUnknownFields(t *testing.T) {
	type older struct{ A int }
	type newer struct{ B int }
	onEachRole(t, func(f *fixture) {
		repeatedly(func(int) {
			f.ok(errOf(cluster.NewRef[older](f.node, f.path).Upsert(f.ctx, func(v older, _ bool) (older, error) { return older{v.A + 1}, nil })))
			f.ok(errOf(cluster.NewRef[newer](f.node, f.path).Update(f.ctx, func(v newer) (newer, error) { return newer{v.B + 1}, nil })))
			f.ok(errOf(cluster.NewRef[int](f.node, f.path.Child("C")).Upsert(f.ctx, func(n int, _ bool) (int, error) { return n + 1, nil })))
		})
		for _, field := range []string{"A", "B", "C"} {
			f.equal(field, f.stored(f.path.Child(field)), callers*rounds)
		}
	})
}

func TestTransactionsSeeOnlyCommittedValues(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		increment := change(func(n int) (int, error) { return n + 1, nil })
		repeatedly(func(int) {
			f.ok(errOf(f.ref().Upsert(f.ctx, increment.upsert)))
			f.ok(f.transact(func(tx *cluster.Tx) error {
				return f.ref().UpdateIn(tx, func(n int) (int, error) {
					if committed := intAt(f.node.Tree(), f.path); n > committed {
						f.errorf("a transaction sees %d while %d is committed", n, committed)
					}
					return increment(n)
				})
			}))
		})
		f.equal("stored value", f.stored(f.path), 2*callers*rounds)
	})
}

func TestConcurrentTransactionsKeepALimit(t *testing.T) {
	const limit = 3
	counts := map[string]func(f *fixture, tx *cluster.Tx) int{
		"Tx.Keys": func(f *fixture, tx *cluster.Tx) int { return len(tx.Keys(f.items().Path())) },
		"Tx.Get": func(f *fixture, tx *cluster.Tx) int {
			all, _ := tx.Get(f.items().Path())
			return all.Len()
		},
		"Tx.Query": func(f *fixture, tx *cluster.Tx) int {
			all, _ := tx.Query(tree.Subtree(f.items().Path()))
			return all.Len()
		},
		"Ref.GetIn": func(f *fixture, tx *cluster.Tx) int {
			all, _, err := cluster.NewRef[map[string]int](f.node, f.items().Path()).GetIn(tx)
			f.ok(err)
			return len(all)
		},
	}
	forEach(t, counts, func(f *fixture, count func(*fixture, *cluster.Tx) int) {
		for _, writeFirst := range []bool{false, true, false, true} {
			won := f.winners(errFull, func(caller int) error {
				own := f.items().Ref(fmt.Sprint("k", caller))
				return f.transact(func(tx *cluster.Tx) error {
					if !writeFirst && count(f, tx) >= limit {
						return errFull
					}
					err := own.PutIn(tx, 1)
					if writeFirst && count(f, tx) > limit {
						return errFull
					}
					return err
				})
			})
			f.equal("winners", len(won), limit)
			f.equal("entries", scenarios.Must(f.items().Len()), limit)
			f.ok(errOf(f.other.Remove(f.ctx, f.items().Path())))
		}
	})
}

func TestNoConcurrentUpdaterStarves(t *testing.T) {
	const share = 6
	forEach(t, updates, func(f *fixture, update func(*fixture, change) error) {
		f.ok(f.apply(cluster.Put(f.path, 0)))
		var total atomic.Int32
		together(func(caller int) {
			own := 0
			for ; total.Add(1) <= share*callers; own++ {
				f.ok(update(f, func(n int) (int, error) { return n + 1, nil }))
			}
			if own < share/2 {
				f.errorf("caller %d made %d updates, want about %d", caller, own, share)
			}
		})
	})
}
