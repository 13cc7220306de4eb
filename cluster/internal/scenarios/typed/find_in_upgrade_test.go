package typed

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type signedUp struct {
	Email string `json:"email"`
}

var signedUpPath = tree.Path{"accounts"}

func withEmail(email string) cluster.Search {
	return cluster.Search{Where: tree.Field("email").Equals(email)}
}

// signUpOnce creates an account under key, unless another has the address.
func signUpOnce(ctx context.Context, node *cluster.Node, key, email string) (created bool, err error) {
	accounts := cluster.NewMap[signedUp](node, signedUpPath)
	_, err = node.Transact(ctx, func(tx *cluster.Tx) error {
		page, err := accounts.FindIn(tx, withEmail(email))
		created = err == nil && len(page.Entries) == 0
		if !created {
			return err
		}
		return accounts.Ref(key).PutIn(tx, signedUp{email})
	})
	return created, err
}

// storeSignedUp stores count accounts.
func storeSignedUp(tb testing.TB, node *cluster.Node, count int) {
	const batch = 20_000
	for first := 0; first < count; first += batch {
		accounts := map[string]signedUp{}
		for i := first; i < min(first+batch, count); i++ {
			accounts[fmt.Sprint("old", i)] = signedUp{fmt.Sprint(i, "@example.com")}
		}
		scenarios.Must(node.Apply(tb.Context(), cluster.Set(signedUpPath, accounts)))
	}
}

func TestSignUpsThroughoutAnUpgradeLoseNothing(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.SearchLevel - 1)
		v.DelayAll(2 * time.Millisecond)
		const addresses = 20
		var mu sync.Mutex
		owners, ids := map[string]string{}, []string{"a", "b", "c"}
		for round, upgraded := range ids {
			var callers sync.WaitGroup
			for _, id := range ids {
				if id == upgraded {
					continue
				}
				node := v.Nodes[id]
				callers.Go(func() {
					for i := range addresses {
						email := fmt.Sprint(round, "-", i)
						created, err := signUpOnce(testcluster.Within(t, time.Minute), node, id+email, email)
						mu.Lock()
						if err != nil || created && owners[email] != "" {
							t.Errorf("%s signed up %s with the error %v, and its owner is %q", id, email, err, owners[email])
						} else if created {
							owners[email] = id + email
						}
						mu.Unlock()
						time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second))) // the callers stay in step
					}
				})
			}
			time.Sleep(time.Second)
			v.Upgrade(upgraded)
			callers.Wait()
		}
		level := v.Nodes["a"].Status().Level
		if level < uint64(protocol.SearchLevel) {
			t.Errorf("the sign-ups ended at level %d", level)
		}
		v.StopAll()
		for _, node := range v.StartAll() {
			page := scenarios.Must(cluster.NewMap[signedUp](nil, signedUpPath).FindFrom(scenarios.Must(node.Read(testcluster.Within(t, time.Minute))), cluster.Search{}))
			if len(page.Entries) != len(ids)*addresses {
				t.Errorf("a node has %d accounts, want %d", len(page.Entries), len(ids)*addresses)
			}
			for _, entry := range page.Entries {
				if owner := owners[entry.Value.Email]; owner != entry.Key {
					t.Errorf("%s belongs to %s, but was acknowledged to %q", entry.Value.Email, entry.Key, owner)
				}
			}
		}
		v.Converged()
	})
}

func TestSearchesOfALargeMapIgnoreOtherEntries(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		storeSignedUp(t, node, 1000)
		accounts, attempts := cluster.NewMap[signedUp](node, signedUpPath), 0
		defer scenarios.Must(accounts.AddIndex("email"))()
		_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			for i := range 200 { // repeating them all would exceed protocol.MaxQueryWork
				scenarios.Must(accounts.FindIn(tx, withEmail(fmt.Sprint("new", i))))
			}
			if attempts++; attempts == 1 {
				scenarios.Must(accounts.Put(t.Context(), "old7", signedUp{"another"}))
			}
			return accounts.Ref("new").PutIn(tx, signedUp{"new0"})
		})
		if err != nil || attempts != 1 {
			t.Errorf("%d attempts (%v), want 1", attempts, err)
		}
	})
}

// BenchmarkFindInAndPut measures a transaction that searches for an address and writes an account.
func BenchmarkFindInAndPut(b *testing.B) {
	for _, size := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("accounts=", size), func(b *testing.B) {
			node := scenarios.OpenReal(b, 1, scenarios.NoHistory)[0]
			storeSignedUp(b, node, size)
			defer scenarios.Must(cluster.NewMap[signedUp](node, signedUpPath).AddIndex("email"))()
			for i := 0; b.Loop(); i++ {
				key := fmt.Sprint("new", i)
				created, err := signUpOnce(b.Context(), node, key, key)
				if err != nil || !created {
					b.Fatalf("created is %t, with the error %v", created, err)
				}
			}
		})
	}
}
