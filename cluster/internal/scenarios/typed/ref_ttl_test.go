package typed

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestWritesThroughAHandleWithTTLExpire(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		ctx, users := testcluster.Within(t, time.Hour), cluster.NewMap[user](node, tree.Path{"users"})
		expect := func(want error) func(any, error) {
			return func(_ any, err error) {
				if t.Helper(); !errors.Is(err, want) {
					t.Fatalf("got %v, want %v", err, want)
				}
			}
		}
		leased := users.WithTTL(time.Minute)
		for _, key := range []string{"permanent", "updated", "expired"} {
			expect(nil)(users.Put(ctx, key, user{}))
		}
		for _, key := range []string{"put", "renewed", "persisted"} {
			expect(nil)(leased.Put(ctx, key, user{}))
		}
		expect(nil)(leased.Insert(ctx, "inserted", user{}))
		expect(nil)(leased.Update(ctx, "updated", birthday))
		expect(nil)(users.Ref("expired").Expire(ctx, time.Minute))
		expect(nil)(users.Ref("persisted").Persist(ctx))
		expect(nil)(users.Ref("renewed").WithTTL(time.Hour).Put(ctx, user{}))
		expect(nil)(node.Transact(ctx, func(tx *cluster.Tx) error {
			expect(cluster.ErrInvalid)(nil, users.Ref("invalid").WithTTL(0).PutIn(tx, user{}))
			return leased.Ref("in a transaction").PutIn(tx, user{})
		}))
		key, _, err := leased.Create(ctx, user{})
		if left, ok := users.Ref(key).TTL(); err != nil || !ok || left > time.Minute {
			t.Errorf("created %q with TTL %v, %v, error %v", key, left, ok, err)
		}
		expect(cluster.ErrInvalid)(users.WithTTL(-1).Put(ctx, "invalid", user{}))
		expect(cluster.ErrNotFound)(users.Ref("none").Expire(ctx, time.Minute))

		time.Sleep(2 * time.Minute)
		left := ""
		for entry, err := range users.All() {
			expect(nil)(nil, err)
			left += entry.Key + " "
		}
		if left != "permanent persisted renewed " {
			t.Errorf("left after the TTL: %s", left)
		}
	})
}
