package web

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base32"
	"errors"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/lockqueue"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// The lock routes keep no state in the node, so each request of a client may go to another one.
// Their writes are those of recipe.Mutex, for which every limit leaves room.

// acquireLock waits for a lock. A request that names the lock gets an entry that lasts only if it
// acquires the lock. One that names an entry keeps its place for the next request.
//
// A caller that is revoked while it waits does not get the lock. If it has named its entry or has an idempotency
// key, the entry is left to expire: a repetition of the request, with a new token or on a node whose policy is
// older, may have acquired the lock with it.
func (h *handler) acquireLock(ctx context.Context, c *call) error {
	body, waiter, err := c.readWaiter(ctx, []string{"ttl"}, "path", "entry", "token", "value", "wait")
	if err != nil {
		return err
	}
	wait := c.timeout
	if body.Has("wait") {
		text, _ := body.Value("wait")
		wait, err = api.ParseDuration(text.Str())
		if err != nil || wait < 0 || wait > MaxTimeout {
			return requestparse.Invalid(`body: wait %.40s is not a duration string from "0s" to "1m"`, body["wait"].Text)
		}
	}
	// A waiter learns about the other entries, even if it never has to insert its own.
	if err := cmp.Or(c.require(Write, waiter.Lock()), c.require(Read, waiter.Lock())); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), wait+c.timeout)
	defer cancel()
	if waiter.Token != 0 { // there is no insert, which would examine the path
		if err := h.confirmRecipe(ctx, c, h.lockRecipe(waiter.Lock(), waiter.Value)); err != nil {
			return err
		}
	}
	refused, end := h.beginWait(ctx, wait > 0)
	defer end()
	if refused {
		if waiter.Token == 0 && h.wouldJoinQueue(ctx, waiter) {
			return errDescriptors
		}
		wait = 0 // the request can still take a free lock, or keep its place
	}
	var token uint64
	switch {
	case !body.Has("path"):
		token, err = waiter.Acquire(ctx, &lockStore{h: h, c: c}, wait)
	case idempotency.FromContext(ctx) != nil:
		token, err = h.acquireWithKey(ctx, c, waiter, wait)
	default:
		token, err = waiter.Acquire(ctx, &lockStore{h: h, c: c}, wait)
		if err != nil && !errors.Is(err, cluster.ErrNoLeader) && !errors.Is(err, cluster.ErrWrongKind) {
			_ = h.leaveQueue(ctx, c, waiter) // otherwise the entry expires
		}
	}
	// A client that has named a new entry needs the error locked, which has the entry's token.
	if refused && errors.Is(err, api.CodeLocked) && (body.Has("path") || waiter.Token != 0) {
		return errDescriptors
	} else if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, api.Lock{Entry: waiter.Entry.String(), Token: token})
}

// wouldJoinQueue reports whether, in the local tree, the lock is held and w has no entry yet.
func (h *handler) wouldJoinQueue(ctx context.Context, w lockqueue.Waiter) bool {
	t, err := h.node.ReadAt(ctx, 0)
	if err != nil {
		return false // the insert reports the failure
	}
	_, joined := t.Get(w.Entry)
	return !joined && len(h.lockEntries(t, w.Lock())) > 0
}

// lockRecipe describes the lock that an entry with the given value joins. Unmarked leased records count as
// an election, rather than as sessions, only for a candidate that is a record.
func (h *handler) lockRecipe(lock tree.Path, value tree.Value) cluster.Recipe {
	strict, lenient := recipe.MutexAt(lock), recipe.LockAt(lock)
	lenientAccepts, isRecord := lenient.Accepts, value.Kind() == tree.Object || value.Kind() == tree.Array
	lenient.Accepts = func(e cluster.Existing) bool {
		return strict.Accepts(e) || lenientAccepts(e) && isRecord
	}
	return lenient
}

// keyedWaitTTL is the longest lease of a keyed request's entry while it waits. The entry outlives a broken
// connection, so that a repetition keeps its place, but must not hold the lock for a client that has gone away.
const keyedWaitTTL = 5 * time.Second

// acquireWithKey waits for a lock on behalf of a request that may be repeated. A repetition has the same
// entry, and may be about to acquire the lock, so the entry is removed only while it is behind another.
// If its turn comes before that, the request acquires the lock although its wait has ended.
func (h *handler) acquireWithKey(ctx context.Context, c *call, w lockqueue.Waiter, wait time.Duration) (uint64, error) {
	if w.TTL > keyedWaitTTL {
		w.WaitTTL = keyedWaitTTL
	}
	store := &lockStore{h: h, c: c}
	token, rejection := w.Acquire(ctx, store, wait)
	locked, ok := errors.AsType[*api.Problem](rejection)
	if !ok || locked.Code != api.CodeLocked {
		return token, rejection
	}
	for w.Token = locked.Revision; ; {
		entries, err := store.List(ctx, w.Lock(), 0)
		if err != nil {
			return 0, err
		}
		slices.SortFunc(entries, lockqueue.Compare)
		switch place := slices.IndexFunc(entries, func(e lockqueue.Entry) bool { return w.Lock().Child(e.Key).Equal(w.Entry) }); {
		case place < 0:
			return 0, rejection
		case place == 0:
			_, err = store.Refresh(ctx, w)
			return w.Token, err
		default:
			err = h.leaveQueue(ctx, c, w, entryHeld(w, entries[place-1]))
			if !isMoved(err) {
				return 0, cmp.Or(err, rejection)
			}
		}
	}
}

// entryHeld returns the condition that another entry of w's lock still exists.
func entryHeld(w lockqueue.Waiter, e lockqueue.Entry) cluster.Condition {
	return cluster.Held(w.Lock().Child(e.Key), e.Created)
}

// isMoved reports whether a write failed because an entry that it names is gone.
func isMoved(err error) bool {
	return errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrConflict)
}

// leaveQueue removes the entry of a request that has failed, even if its client has disconnected or its
// caller has been revoked.
func (h *handler) leaveQueue(ctx context.Context, c *call, w lockqueue.Waiter, conditions ...cluster.Condition) error {
	ctx, cancel := context.WithTimeout(idempotency.NewContext(context.WithoutCancel(ctx), nil), min(c.timeout, w.TTL))
	defer cancel()
	_, err := h.node.Decide(ctx, cluster.Transaction{Then: []cluster.Op{cluster.Delete(w.Entry).If(conditions...)}})
	return c.rights.Redact(err)
}

func (h *handler) refreshLock(ctx context.Context, c *call) error {
	_, w, err := c.readWaiter(ctx, []string{"entry", "token", "ttl"})
	if err != nil {
		return err
	}
	return h.write(ctx, c, http.StatusOK, cluster.Expire(w.Entry, w.TTL).If(cluster.Held(w.Entry, w.Token)))
}

// releaseLock removes an entry, whether it holds the lock or waits for it.
func (h *handler) releaseLock(ctx context.Context, c *call) error {
	_, w, err := c.readWaiter(ctx, []string{"entry", "token"})
	if err != nil {
		return err
	}
	return h.write(ctx, c, http.StatusOK, cluster.Remove(w.Entry).If(cluster.Held(w.Entry, w.Token)))
}

// readWaiter reads the body of a lock route, which has the required fields and may have the optional ones.
func (c *call) readWaiter(ctx context.Context, required []string, optional ...string) (body requestparse.Fields, w lockqueue.Waiter, err error) {
	body, err = c.readUnconditional(ctx, required, optional...)
	if err != nil {
		return nil, w, err
	}
	switch {
	case body.Has("path") == body.Has("entry"), body.Has("path") && body.Has("token"):
		err = requestparse.Invalid(`expected either "path", or "entry" with an optional "token"`)
	case body.Has("path"):
		w.Entry, err = body.Path("path")
		w.Entry = w.Entry.Child(newEntryKey(ctx))
	default:
		w.Entry, err = body.Path("entry")
	}
	if err == nil && len(w.Entry) < 2 {
		err = requestparse.Invalid("the root cannot be a lock")
	}
	if err == nil && body.Has("token") {
		w.Token, err = body.Revision("token")
	}
	if err == nil && body.Has("ttl") {
		w.TTL, err = body.TTL("ttl")
		if err == nil && w.TTL < lockqueue.MinTTL {
			err = requestparse.Invalid("ttl %v is below the minimum of %v", w.TTL, lockqueue.MinTTL)
		}
	}
	w.Value = tree.BoolValue(true)
	if err == nil && body.Has("value") {
		w.Value, err = body.Value("value")
	}
	return body, w, requestparse.InField("body", err)
}

// newEntryKey returns a key like that of a recipe's entry. It is the same for each repetition of a request.
func newEntryKey(ctx context.Context) string {
	if request := idempotency.FromContext(ctx); request != nil {
		id := request.ID()
		return base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(id[:])
	}
	return rand.Text()
}

// lockHolder serves the entry that holds a lock, which in an election is the leader.
func (h *handler) lockHolder(ctx context.Context, c *call) error {
	lock := c.pathOrRoot()
	if len(lock) == 0 {
		return requestparse.Invalid("parameter path must name a lock")
	}
	if err := c.require(Read, lock); err != nil {
		return err
	}
	t, err := h.read(ctx, c.options)
	if err != nil {
		return err
	}
	if err := h.checkRecipe(c, h.lockRecipe(lock, tree.BoolValue(true))); err != nil {
		return err
	}
	entries := h.lockEntries(t, lock)
	if len(entries) == 0 {
		return &cluster.Error{Operation: "get the holder of", Path: lock, Revision: t.Revision(), Err: cluster.ErrNotFound}
	}
	entry := lock.Child(slices.MinFunc(entries, lockqueue.Compare).Key)
	item, _ := t.Get(entry)
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"entry":`).Quoted(entry.String()).Text(`,"token":`).Number(item.Created()).Text(`,"value":`).Value(item).Text("}")
	})
}

func (h *handler) lockEntries(t *tree.Tree, lock tree.Path) (entries []lockqueue.Entry) {
	item, _ := t.Get(lock)
	for key, child := range item.Children() {
		if !owned.IsEntry(h.node, lock, child) {
			continue
		}
		entry := lockqueue.Entry{Key: key, Created: child.Created()}
		if child.Kind() == tree.String {
			entry.Value = child.Value().Str()
		}
		entries = append(entries, entry)
	}
	return entries
}

// lockStore implements lockqueue.Store with the node, under the caller's permissions.
type lockStore struct {
	h *handler
	c *call
	// waited reports that the request has waited for another entry. Until then it is a plain write, whose
	// result must be reported.
	waited bool
}

func (s *lockStore) Insert(ctx context.Context, w lockqueue.Waiter) (uint64, error) {
	join := []cluster.Op{cluster.Insert(w.Entry, w.Value), cluster.Expire(w.Entry, cmp.Or(w.WaitTTL, w.TTL)), cluster.DeleteWhenEmpty(w.Lock()),
		cluster.Consume(s.h.lockRecipe(w.Lock(), w.Value))}
	result, err := s.h.commit(ctx, s.c, cluster.Transaction{Then: join})
	if err == nil && idempotency.FromContext(ctx) != nil && w.WaitTTL == 0 {
		return s.Refresh(ctx, w) // the result may be that of an earlier request, whose lease is partly over
	}
	return result.Revision, err
}

// Refresh uses no idempotency key, with which a repeated request would not restart the lease.
func (s *lockStore) Refresh(ctx context.Context, w lockqueue.Waiter) (uint64, error) {
	refresh := cluster.Expire(w.Entry, w.TTL)
	if w.Behind != nil {
		refresh = cluster.Expire(w.Entry, w.WaitTTL).If(entryHeld(w, *w.Behind))
	}
	if w.Token != 0 {
		refresh = refresh.If(cluster.Held(w.Entry, w.Token))
	}
	result, err := s.h.commit(idempotency.NewContext(ctx, nil), s.c, cluster.Transaction{Then: []cluster.Op{refresh}})
	if w.Behind != nil && isMoved(err) {
		err = lockqueue.ErrMoved
	}
	return result.Revision, err
}

func (s *lockStore) List(ctx context.Context, lock tree.Path, revision uint64) ([]lockqueue.Entry, error) {
	t, err := s.h.node.ReadAt(ctx, revision)
	if err == nil && s.waited {
		err = s.c.permit.Confirm()
	}
	if err != nil {
		return nil, err
	}
	return s.h.lockEntries(t, lock), nil
}

func (s *lockStore) AwaitDeletion(ctx context.Context, path tree.Path, _ uint64) (uint64, error) {
	s.waited = true
	for event, err := range s.h.node.Watch(ctx, tree.Subtree(path)) {
		if err != nil || !event.Exists {
			return event.Revision, err
		}
	}
	return 0, cluster.ErrClosed
}
