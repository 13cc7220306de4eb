package bugs

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// ShortenLeases grants leases that are an eighth too short.
func ShortenLeases(n world.Node) world.Node {
	return wrongTTL{n, func(ttl time.Duration) time.Duration { return ttl - ttl/8 }}
}

// LengthenLeases grants leases that are too long by leases.LateMax.
func LengthenLeases(n world.Node) world.Node {
	return wrongTTL{n, func(ttl time.Duration) time.Duration { return ttl + leases.LateMax }}
}

// GrantNoLeases lets items persist that should expire.
func GrantNoLeases(n world.Node) world.Node { return noLeases{n} }

// DropRenewals acknowledges the renewals of leases without sending them.
func DropRenewals(n world.Node) world.Node { return dropper{n} }

// wrongTTL grants leases with the wrong TTL.
type wrongTTL struct {
	world.Node
	granted func(ttl time.Duration) time.Duration
}

func (n wrongTTL) Expire(path tree.Path, ttl time.Duration) cluster.Op {
	return n.Node.Expire(path, n.granted(ttl))
}

// noLeases grants no leases.
type noLeases struct{ world.Node }

func (n noLeases) Expire(path tree.Path, _ time.Duration) cluster.Op { return cluster.Persist(path) }

// dropper acknowledges and drops every write of a single operation, which includes all renewals.
type dropper struct{ world.Node }

func (n dropper) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	if len(ops) == 1 {
		return cluster.Result{}, nil
	}
	return n.Node.Apply(ctx, ops...)
}
