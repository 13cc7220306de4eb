package watch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Estimated heap sizes, in bytes.
const (
	// subscriberMemory is a Subscriber, its channel and the state of its consumer.
	subscriberMemory = 640
	// watchedQueryMemory is a watchedQuery or a sharedOrder, with its job and its maps.
	watchedQueryMemory = 1024
	// expelledMemory is one automatic deletion in a list, with a share of its path.
	expelledMemory = 96
)

// queryMemory estimates the heap size of a parsed query with its entries in the matcher, given its
// key and the length of its path.
func queryMemory(key queryKey, depth int) int64 {
	tokens := int64(1)
	for _, separator := range []string{",", ":", "."} {
		tokens += int64(strings.Count(key.text, separator))
	}
	return tokens*int64(160+8*depth) + 3*int64(len(key.text))
}

// holding is what a watched query, a shared order, a route or an index holds in the account. The registry's mutex
// guards it, except for shed.
type holding struct {
	job *account.Job
	// promised is the part of bytes that the heap need not contain; see account.Job.Promise.
	bytes, promised int64
	// owned counts the views and indexes that depend on it. They belong to the service and cannot
	// resume, so their growth is only recorded.
	owned     int
	sheddable bool
	// shed is the cause with which the account has shed the job, or nil.
	shed atomic.Pointer[error]
}

// addOwners changes owned by n.
func (h *holding) addOwners(n int) {
	h.owned += n
	h.job.Pin(h.owned > 0)
}

// charge is like chargeOverIndexes, but also sheds large slices if that makes room. A pass may be reading
// them, so they are dropped only when their route is next updated, or by endShed.
func (r *Registry) charge(h *holding, bytes, promised int64, required bool) error {
	err := r.chargeOverIndexes(h, bytes, promised, required)
	if err == nil {
		return nil
	}
	var large []*route
	for _, x := range r.mu.routers {
		for _, rt := range x.routes {
			if rt.sheddable && rt.bytes > 0 {
				large = append(large, rt)
				rt.job.RecordPromise(0, 0)
			}
		}
	}
	if large != nil {
		err = r.tryCharge(h, bytes, promised, required)
	}
	for _, rt := range large {
		if err != nil {
			rt.job.RecordPromise(rt.bytes, 0)
		} else if cause := rt.job.TryPromise(rt.bytes, 0); cause != nil {
			rt.bytes = 0
			rt.shed.Store(&cause)
			lifecycle.Wake(r.shedding)
		}
	}
	if err != nil {
		r.account.CountRejection()
	}
	return err
}

// chargeOverIndexes is like tryCharge, but frees past indexes and those of the routers if that makes room.
func (r *Registry) chargeOverIndexes(h *holding, bytes, promised int64, required bool) error {
	err := r.tryCharge(h, bytes, promised, required)
	if err == nil {
		return nil
	}
	if r.past.dropAll() && r.tryCharge(h, bytes, promised, required) == nil {
		return nil
	}
	for _, x := range r.mu.routers {
		if x.dropIndex() && r.tryCharge(h, bytes, promised, required) == nil {
			return nil
		}
	}
	return err
}

// tryCharge sets what h holds. If required is false, it fails with ErrBusy if that does not fit, and
// otherwise lets the account shed h.
func (r *Registry) tryCharge(h *holding, bytes, promised int64, required bool) error {
	changed := bytes != h.bytes || promised != h.promised
	switch {
	case !changed:
	case required:
		h.job.RecordPromise(bytes, promised)
	default:
		if err := h.job.TryPromise(bytes, promised); err != nil {
			return err
		}
	}
	h.bytes, h.promised = bytes, promised
	if changed && h.owned > 0 {
		h.job.Pin(true)
	}
	if sheddable := !required && h.owned == 0; sheddable && !h.sheddable {
		h.sheddable = true
		h.job.OnShed(func(cause error) {
			h.shed.Store(&cause)
			lifecycle.Wake(r.shedding)
		})
	} else if !sheddable && h.sheddable {
		h.sheddable = false
		h.job.OnShed(nil)
	}
	return nil
}

// chargeQuery updates what q holds. A watch that is small on its own is never refused, however
// many there are of its query: the waiters of a lock all watch the same one.
func (r *Registry) chargeQuery(q *watchedQuery, required bool) error {
	result := q.last.Load()
	shared, value := tree.Internals.MemoryOfResult(result)
	if shared += watchedQueryMemory + q.memory; !q.values {
		value = 0
	}
	// Each consumer has its own copy of the query.
	n := int64(len(q.subscribers))
	private := n*(subscriberMemory+q.memory) + int64(q.expelled)*expelledMemory
	bytes, promised := shared+value+private, int64(0)
	// The value of a large object is built only if the service reads it; see tree.Internals.LazyValue. The heap limit
	// therefore treats the watch like one without values, and spares all of it if that one would be small.
	small := shared+value+private/n <= account.SmallJob
	if !small && result.Item().Kind() == tree.Object {
		if promised = value; shared+private/n <= account.SmallJob {
			promised = bytes
		}
	}
	return r.charge(&q.holding, bytes, promised, required || small)
}

// chargeOrder updates what o holds.
func (r *Registry) chargeOrder(o *sharedOrder, required bool) error {
	bytes := watchedQueryMemory + o.Memory()
	return r.charge(&o.holding, bytes, 0, required || bytes <= account.SmallJob)
}

// reserve waits for the memory that the first evaluation of query needs, and returns the tree to
// evaluate it on, which is the last result of latest. The caller must call release, even after an error.
func (r *Registry) reserve(ctx context.Context, query tree.Query, role Role, latest func() *tree.Tree) (_ *tree.Tree, release func(), err error) {
	current := latest()
	if role == View {
		return current, func() {}, nil
	}
	bound := tree.Internals.ResultMemory(query, current)
	if bound <= account.SmallJob {
		return current, func() {}, nil
	}
	ctx, cancel := ctxutil.Merge(ctx, r.running)
	defer cancel()
	ctx, job, done := r.account.Join(ctx)
	var reserved int64
	release = func() {
		job.Release(account.Queries, reserved)
		done()
	}
	// The tree can grow during the wait, which must not keep the old tree alive.
	for reserved < bound {
		digest, more := current.Digest(), bound+bound/16-reserved
		if err := job.CheckBound(bound); err != nil {
			return nil, release, err
		}
		if err := job.Reserve(ctx, account.Queries, more); err != nil {
			return nil, release, err
		}
		if reserved, current = reserved+more, latest(); current.Digest() != digest {
			bound = tree.Internals.ResultMemory(query, current)
		}
	}
	return current, release, nil
}

// endShed ends the watches that depend on something that the account has shed. A watch outlives its slice.
func (r *Registry) endShed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.mu.orders {
		if o.err = o.takeShed(); o.err != nil {
			r.dropOrder(o)
		}
	}
	for _, q := range r.mu.queries {
		cause := q.takeShed()
		for _, o := range q.orders {
			cause = cmp.Or(cause, o.err)
		}
		if cause != nil && q.owned == 0 {
			r.fail(q, cause)
		}
	}
	var widened []*watchedQuery
	for _, x := range r.mu.routers {
		if x.index != nil && x.index.takeShed() != nil {
			x.dropIndex()
		}
		for _, rt := range x.routes {
			if rt.takeShed() != nil {
				r.detach(rt)
				widened = slices.AppendSeq(widened, maps.Values(rt.queries))
			}
		}
	}
	r.update(widened, nil, r.mu.tree, r.mu.hold)
}

// takeShed returns the cause with which the account has shed h since the last call, unless h has
// become exempt meanwhile.
func (h *holding) takeShed() error {
	if cause := h.shed.Swap(nil); cause != nil && h.sheddable && h.owned == 0 {
		return *cause
	}
	return nil
}
