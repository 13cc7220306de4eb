package recipe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// ReactionConfig configures a [Reaction]. A zero field takes its default.
type ReactionConfig struct {
	// TTL is the lease of the active instance, and so roughly the failover time
	// after a crash. It must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Failed is called before each retry with the handler's error, or with an error
	// that holds its panic and stack trace. The default logs to [log/slog].
	Failed func(change Change, err error)
}

// Reaction calls a handler for each change to a query's result, in order and at
// least once. Of all instances that call [Reaction.OnLeader], one is active at a
// time. Its progress is stored in the tree as a cursor, from which the next
// instance resumes. A Reaction is safe for concurrent use.
type Reaction struct {
	node     Node
	path     tree.Path
	query    tree.Query
	election *Election
	cursor   tree.Path
	failed   func(Change, error)
}

// NewReaction returns the reaction to query stored at path, which must not be used
// for anything else. All instances must pass the same query.
//
// NewReaction does not contact the cluster. It returns an error if query reads path
// or anything below it, node is nil, path is empty or invalid, or cfg.TTL is below
// [MinTTL].
func NewReaction(node Node, path tree.Path, query tree.Query, cfg ReactionConfig) (*Reaction, error) {
	election, err := NewElection(node, path.Child("line"), cfg.TTL)
	if err == nil {
		err = validate(node, path)
	}
	if err == nil && reads(query, path) {
		err = fmt.Errorf("%w: query %v reads the reaction's own path; store the reaction elsewhere", cluster.ErrInvalid, query)
	}
	if err != nil {
		return nil, wrap("new reaction", path, err)
	}
	r := &Reaction{
		node: node, path: slices.Clone(path), query: query, election: election,
		cursor: path.Child("cursor"), failed: cfg.Failed,
	}
	if r.failed == nil {
		r.failed = func(c Change, err error) {
			slog.Error("reaction failed", "path", r.path, "revision", c.Revision, "error", err)
		}
	}
	return r, nil
}

// reads reports whether query reads path or anything below it.
func reads(query tree.Query, path tree.Path) (affected bool) {
	edit := tree.New().Edit()
	_ = edit.Set(path, tree.StringValue("before"))
	edit = edit.Tree().Edit() // a tree in which all ancestors of path exist
	edit.KeepJournal()
	_ = edit.Set(path, tree.StringValue("after"))
	var matcher tree.Matcher[bool]
	matcher.Add(query.Result(tree.New()), true)
	for _, write := range edit.Journal() {
		matcher.Concerned(write, func(bool) { affected = true })
	}
	return affected
}

// OnLeader blocks until this instance is the active one, then calls react for each
// change after the cursor, one at a time and in order. If the instance loses its
// lease, or its node has no memory for the watch, OnLeader waits to become active again. It always returns an error: the
// cause of ctx, [cluster.ErrClosed], or a failure such as [cluster.ErrWrongKind]
// when the reaction's path holds other data. When ctx is done, the next instance
// takes over as soon as react has returned.
//
// If there is no cursor yet, the first event has Synced set and holds the current
// result. The cursor makes the nodes retain the changes after it, up to the hard limit
// of [cluster.HoldHistory]. If they are lost nevertheless, an event has Reset set and
// holds the current result. Remove the reaction's path when you retire it, to release
// the history.
//
// Delivery is at least once. The cursor is stored after 64 changes or 1 s,
// whichever comes first, and on handover. After a crash, the changes since then are
// delivered again, so react must be idempotent. One way is to store the highest
// Revision handled along with its effects.
//
// react's context is canceled when ctx is done and before another instance can take
// over, and react must then return promptly. Fence its writes with
// [Change.Condition] or [Change.Token].
//
// If react returns an error or panics, it is called again with the same change
// after a delay that doubles from 100 ms to 10 s. Later changes wait until it
// succeeds. To skip a change, return nil.
func (r *Reaction) OnLeader(ctx context.Context, react func(ctx context.Context, change Change) error) error {
	for {
		leadership, err := r.election.Campaign(ctx, true)
		if err != nil {
			return err
		}
		s := &reactionRun{Reaction: r, leadership: leadership, react: react}
		err = s.run(ctx)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		} else if errors.Is(err, ErrLost) || shouldRetry(ctx, r.election.queue.ttl, &err) {
			continue
		}
		return wrap("react", r.path, err)
	}
}
