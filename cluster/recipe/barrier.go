package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// maxParties keeps the write that opens a barrier, which has a few operations per party, well within the
// limit of one command.
const maxParties = 1000

// releaseMarkerTTLs is how many TTLs a release marker is kept for a disconnected party.
const releaseMarkerTTLs = 4

// Barrier blocks callers until n of them are waiting, then releases those n
// together. It is reusable: later callers form the next group. A party that gives
// up, or whose lease expires, before the group is complete is not counted. A
// Barrier is safe for concurrent use.
type Barrier struct {
	node   Node
	recipe cluster.Recipe
	path   tree.Path
	// Each party that arrives adds an entry under waiting. The nth party's write moves all entries to
	// released, and each party then deletes its own.
	waiting, released tree.Path
	n                 int
	ttl               time.Duration
}

// NewBarrier returns the barrier for n parties stored at path, which must not be
// used for anything else. All parties must pass the same n. A party that crashes
// stops counting after about ttl; zero means [DefaultTTL].
//
// NewBarrier does not contact the cluster. It returns an error if n is not between
// 1 and 1,000, node is nil, path is empty or invalid, or ttl is below [MinTTL].
func NewBarrier(node Node, path tree.Path, n int, ttl time.Duration) (*Barrier, error) {
	ttl, err := validateLeased(node, path, ttl)
	if n < 1 || n > maxParties {
		bad := fmt.Errorf("%w: %d parties, must be between 1 and %d", cluster.ErrInvalid, n, maxParties)
		err = errors.Join(err, bad)
	}
	if err != nil {
		return nil, wrap("new barrier", path, err)
	}
	path = slices.Clone(path)
	return &Barrier{
		node: node, path: path, n: n, ttl: ttl,
		recipe:  declaration(path, KindBarrier, cluster.ClassLive, barrierLayout.acceptsAs(KindBarrier)),
		waiting: path.Child("waiting"), released: path.Child("met"),
	}, nil
}

// Wait blocks until n parties, including this one, are waiting, or until ctx is
// done. A nil error means that exactly n parties met. After an error, this party
// may still have been counted and the others released.
//
// A party that is disconnected when the barrier opens is released if it reconnects
// within four TTLs. After that, it waits for the next group.
func (b *Barrier) Wait(ctx context.Context) error {
	key := rand.Text()
	for {
		met, err := b.arrive(ctx, key)
		if again := errors.Is(err, ErrLost) || shouldRetry(ctx, b.ttl, &err); met || !again {
			return wrap("barrier", b.path, err)
		}
	}
}

// arrive joins the barrier and waits until it opens or the party's lease is lost.
func (b *Barrier) arrive(ctx context.Context, key string) (met bool, err error) {
	run := func(tx *cluster.Tx) error {
		if _, met := tx.Get(b.released.Child(key)); met {
			return nil // the barrier opened while this party considered its lease lost
		}
		return b.enter(tx, key)
	}
	entry, err := acquireLeaseWith(ctx, b.node, b.recipe, b.waiting.Child(key), b.ttl, transact(b.node, run))
	if err != nil {
		return false, err
	}
	entry.startRefresh()
	return b.await(ctx, entry, key)
}

// enter adds a waiting party, or opens the barrier if the party is the nth. It replaces any earlier entry
// with the same key.
func (b *Barrier) enter(tx *cluster.Tx, key string) error {
	if err := tx.Do(cluster.Consume(b.recipe)); err != nil {
		return err
	}
	// Until the group lacks only one party, arrivals leave this count at 0, and so can share a commit.
	last, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$count","offset":%d,"limit":1}`, max(b.n-2, 0)))
	if err != nil {
		return err
	}
	var keys []string
	if count, _ := tx.Query(last.At(b.waiting)); count.Int() > 0 {
		keys = slices.DeleteFunc(tx.Keys(b.waiting), func(other string) bool { return other == key })
	}
	if len(keys)+1 < b.n {
		own := b.waiting.Child(key)
		return tx.Do(slices.Concat([]cluster.Op{cluster.Delete(own)}, leased(own, true, b.ttl), deleteWhenEmpty(b.waiting, b.path))...)
	}
	ops := leased(b.released.Child(key), true, releaseMarkerTTLs*b.ttl)
	for _, other := range keys[:b.n-1] {
		ops = append(ops, cluster.Remove(b.waiting.Child(other)))
		ops = append(ops, leased(b.released.Child(other), true, releaseMarkerTTLs*b.ttl)...)
	}
	ops = append(ops, cluster.Delete(b.waiting.Child(key)))
	return tx.Do(append(ops, deleteWhenEmpty(b.released, b.path)...)...)
}

// await waits until the barrier releases the party.
func (b *Barrier) await(ctx context.Context, entry *lease, key string) (met bool, err error) {
	wait, stop := ctxutil.Merge(ctx, entry.ctx)
	defer stop()
	for event, failed := range b.node.Watch(wait, tree.Subtree(b.released.Child(key))) {
		if met, err = event.Exists, failed; met || err != nil {
			break
		}
	}
	_, late := b.node.Tree().Get(b.released.Child(key))
	entry.stopRefresh()
	if met || late {
		go cleanUp(b.node, b.ttl, cluster.Delete(b.released.Child(key)))
		return true, nil
	}
	if ctx.Err() != nil {
		withdraw(b.node, entry.path, b.ttl, entry.token)
		return false, context.Cause(ctx)
	}
	return false, err
}
