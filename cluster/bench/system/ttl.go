package system

import (
	"context"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Expirer is a [Member] whose keys can expire. A TTL is a whole number of seconds.
type Expirer interface {
	// ExactTTL returns a function that writes a key, which then expires ttl after its last write.
	ExactTTL(ttl time.Duration) WriteFunc
	// CheapTTL is like ExactTTL, but a key may expire up to 1 s later if that makes writes cheaper.
	CheapTTL(ttl time.Duration) WriteFunc
}

// WriteFunc writes as [Member].Write does. It is safe for concurrent use.
type WriteFunc func(ctx context.Context, key, value string) error

func (g gstate) ExactTTL(ttl time.Duration) WriteFunc {
	items := cluster.NewMap[string](g.node, tree.Path{prefix}).WithTTL(ttl)
	return func(ctx context.Context, key, value string) error {
		_, err := items.Put(ctx, key, value)
		return err
	}
}

func (g gstate) CheapTTL(ttl time.Duration) WriteFunc { return g.ExactTTL(ttl) }

// ExactTTL grants each key its own lease. It remembers the lease for later writes, because a renewal needs
// no log entry and a grant does. Writing a key that has expired fails.
func (e *etcd) ExactTTL(ttl time.Duration) WriteFunc {
	var leases sync.Map // key to clientv3.LeaseID
	return e.leasedWrite(func(ctx context.Context, key string) (clientv3.LeaseID, error) {
		if known, ok := leases.Load(key); ok {
			lease := known.(clientv3.LeaseID)
			_, err := e.client.KeepAliveOnce(ctx, lease)
			return lease, err
		}
		granted, err := e.client.Grant(ctx, int64(ttl.Seconds()))
		if err != nil {
			return 0, err
		}
		leases.Store(key, granted.ID)
		return granted.ID, nil
	})
}

// leaseReuse is how long the writes of CheapTTL share one lease of etcd.
const leaseReuse = time.Second

// CheapTTL shares a lease among keys, so that nearly every write is a single request.
func (e *etcd) CheapTTL(ttl time.Duration) WriteFunc {
	var (
		mu    sync.Mutex
		lease clientv3.LeaseID
		until time.Time
	)
	return e.leasedWrite(func(ctx context.Context, _ string) (clientv3.LeaseID, error) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now(); now.After(until) {
			granted, err := e.client.Grant(ctx, int64((ttl + leaseReuse).Seconds()))
			if err != nil {
				return 0, err
			}
			lease, until = granted.ID, now.Add(leaseReuse)
		}
		return lease, nil
	})
}

// leasedWrite returns a function that attaches each key to the lease that leaseOf returns.
func (e *etcd) leasedWrite(leaseOf func(ctx context.Context, key string) (clientv3.LeaseID, error)) WriteFunc {
	return func(ctx context.Context, key, value string) error {
		lease, err := leaseOf(ctx, key)
		if err == nil {
			_, err = e.client.Put(ctx, key, value, clientv3.WithLease(lease))
		}
		return err
	}
}
