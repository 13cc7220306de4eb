package sim

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func shorten(n node) node {
	return wrongTTL{n, func(ttl time.Duration) time.Duration { return ttl - ttl/8 }}
}
func lengthen(n node) node {
	return wrongTTL{n, func(ttl time.Duration) time.Duration { return ttl + lateMax }}
}
func persist(n node) node   { return noLeases{n} }
func dropAlone(n node) node { return dropper{n} }

// wrongTTL grants leases with the wrong TTL.
type wrongTTL struct {
	node
	granted func(ttl time.Duration) time.Duration
}

func (n wrongTTL) Expire(path tree.Path, ttl time.Duration) cluster.Op {
	return n.node.Expire(path, n.granted(ttl))
}

// noLeases grants no leases.
type noLeases struct{ node }

func (n noLeases) Expire(path tree.Path, _ time.Duration) cluster.Op { return cluster.Persist(path) }

// dropper acknowledges and drops every write of a single operation, which includes all renewals.
type dropper struct{ node }

func (n dropper) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if len(ops) == 1 {
		return cluster.Result{}, nil
	}
	return n.node.Apply(ctx, ops...)
}
