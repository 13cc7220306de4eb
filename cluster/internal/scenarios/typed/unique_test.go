package typed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type login struct {
	Email  string `json:"email"`
	Tenant string `json:"tenant,omitempty"`
	Name   string `json:"name,omitempty"`
	Visits int    `json:"visits,omitempty"`
}

var loginsPath = tree.Path{"logins"}

func uniqueLogins(node *cluster.Node) cluster.Map[login] {
	return cluster.NewMap[login](node, loginsPath).Unique("email")
}

func setEmail(email string) func(login) (login, error) {
	return func(l login) (login, error) { l.Email = email; return l, nil }
}

// fillLogins stores n entries at path, with the addresses old0, old1 and so on.
func fillLogins(tb testing.TB, node *cluster.Node, path tree.Path, n int) {
	for from := 0; from < n; from += 5000 {
		entries := map[string]login{}
		for i := from; i < min(n, from+5000); i++ {
			entries[fmt.Sprint("k", i)] = login{Email: fmt.Sprint("old", i)}
		}
		scenarios.MustApply(tb, node, cluster.Set(path, entries))
	}
}

func holdersOf(ctx context.Context, node *cluster.Node, email string) int {
	page := scenarios.Must(uniqueLogins(node).FindFrom(scenarios.Must(node.Read(ctx)), cluster.Search{Where: tree.Field("email").Equals(email)}))
	return len(page.Entries)
}

// emailWrite is one way to give the entry with a key an address.
type emailWrite struct {
	name string
	// edits reports that the entry must exist before the write.
	edits bool
	run   func(key, email string) error
}

func emailWrites(ctx context.Context, node *cluster.Node, m cluster.Map[login]) []emailWrite {
	errOf := func(_ uint64, err error) error { return err }
	transact := func(run func(*cluster.Tx) error) error { _, err := node.Transact(ctx, run); return err }
	upsert := func(email string) func(login, bool) (login, error) {
		return func(l login, _ bool) (login, error) { return setEmail(email)(l) }
	}
	return []emailWrite{
		{"Put", false, func(k, e string) error { return errOf(m.Put(ctx, k, login{Email: e})) }},
		{"Put again", true, func(k, e string) error { return errOf(m.Ref(k).Put(ctx, login{Email: e})) }},
		{"Overwrite", true, func(k, e string) error { return errOf(m.Overwrite(ctx, k, login{Email: e})) }},
		{"Insert", false, func(k, e string) error { return errOf(m.Insert(ctx, k, login{Email: e})) }},
		{"Create", false, func(_, e string) error { _, _, err := m.Create(ctx, login{Email: e}); return err }},
		{"Update", true, func(k, e string) error { return errOf(m.Update(ctx, k, setEmail(e))) }},
		{"Upsert", false, func(k, e string) error { return errOf(m.Upsert(ctx, k, upsert(e))) }},
		{"Upsert again", true, func(k, e string) error { return errOf(m.Upsert(ctx, k, upsert(e))) }},
		{"Map.WithTTL", false, func(k, e string) error { return errOf(m.WithTTL(time.Hour).Put(ctx, k, login{Email: e})) }},
		{"Ref.WithTTL", false, func(k, e string) error { return errOf(m.Ref(k).WithTTL(time.Hour).Insert(ctx, login{Email: e})) }},
		{"PutIn", false, func(k, e string) error {
			return transact(func(tx *cluster.Tx) error { return m.Ref(k).PutIn(tx, login{Email: e}) })
		}},
		{"UpdateIn", true, func(k, e string) error {
			return transact(func(tx *cluster.Tx) error { return m.Ref(k).UpdateIn(tx, setEmail(e)) })
		}},
		{"UpsertIn", false, func(k, e string) error {
			return transact(func(tx *cluster.Tx) error { return m.Ref(k).UpsertIn(tx, upsert(e)) })
		}},
		{"Migrate", true, func(k, e string) error {
			_, err := m.Migrate(ctx, func(l login) (login, error) {
				if l.Name == k {
					l.Email = e
				}
				return l, nil
			})
			return err
		}},
	}
}

// prepare stores the entry that the write needs, if any.
func (w emailWrite) prepare(t *testing.T, node *cluster.Node, key string) {
	if w.edits {
		scenarios.MustApply(t, node, cluster.Put(loginsPath.Child(key), login{Name: key}))
	}
}

// atBothLevels runs test on three nodes, at the feature level of this release and of the last.
func atBothLevels(t *testing.T, test func(t *testing.T, v *testcluster.Virtual)) {
	for _, level := range []protocol.Level{protocol.KnownLevel - 1, protocol.KnownLevel} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
				v.StartAt(level)
				test(t, v)
			})
		})
	}
}

func TestEveryWriteChecksAUniqueField(t *testing.T) {
	atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Follower())
		scenarios.Must(uniqueLogins(node).Put(t.Context(), "holder", login{Email: "taken"}))
		for _, w := range emailWrites(t.Context(), node, uniqueLogins(node)) {
			w.prepare(t, node, w.name)
			before := node.Tree().Revision()
			err := w.run(w.name, "taken")
			if !errors.Is(err, cluster.ErrDuplicate) || errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrConflict) || node.Tree().Revision() != before {
				t.Fatalf("%s of a taken value: %v", w.name, err)
			}
			text := err.Error()
			if !strings.Contains(text, `"email"`) || strings.Contains(text, "holder") || strings.Contains(text, "taken") {
				t.Errorf("%s: the error must name only the field: %v", w.name, err)
			}
			err = w.run(w.name, "for "+w.name)
			holders := holdersOf(t.Context(), node, "for "+w.name)
			if err != nil || holders != 1 {
				t.Errorf("%s of a free value: %d holders, %v", w.name, holders, err)
			}
			_, leased := node.Lease(loginsPath.Child(w.name))
			if leased != strings.HasSuffix(w.name, "WithTTL") {
				t.Errorf("%s: leased is %t", w.name, leased)
			}
		}
	})
}

func TestOneOfCompetingWritersGetsAUniqueValue(t *testing.T) {
	atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
		ctx, nodes := t.Context(), []*cluster.Node{v.Node("a"), v.Node("b"), v.Node("c"), v.Node("a")}
		v.DelayAll(time.Millisecond)
		// The first round finds no map, and the later ones a map that is large enough for an index.
		for round, first := range emailWrites(ctx, nodes[0], uniqueLogins(nodes[0])) {
			key := func(i int) string { return fmt.Sprint(first.name, i) }
			for i := range nodes {
				first.prepare(t, nodes[0], key(i))
			}
			errs := make([]error, len(nodes))
			var writers sync.WaitGroup
			for i, node := range nodes {
				writers.Go(func() { errs[i] = emailWrites(ctx, node, uniqueLogins(node))[round].run(key(i), first.name) })
			}
			writers.Wait()
			errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, cluster.ErrDuplicate) })
			holders := holdersOf(ctx, nodes[0], first.name)
			if len(errs) != 1 || errs[0] != nil || holders != 1 {
				t.Errorf("%s: %d holders; results other than ErrDuplicate: %v", first.name, holders, errs)
			}
			fillLogins(t, nodes[0], loginsPath, 70)
		}
	})
}

func TestAThousandCallersSignUp(t *testing.T) {
	tier.Long(t)
	for _, addresses := range []int{1, 500} {
		atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
			ctx := testcluster.Within(t, time.Minute)
			fillLogins(t, v.Node("a"), loginsPath, 1)
			v.DelayAll(time.Millisecond)
			began, errs := time.Now(), make([]error, 1000)
			var callers sync.WaitGroup
			for i := range errs {
				node := v.Node("abc"[i%3:][:1])
				callers.Go(func() { _, _, errs[i] = uniqueLogins(node).Create(ctx, login{Email: fmt.Sprint(i % addresses)}) })
			}
			callers.Wait()
			t.Logf("%d addresses took %v", addresses, time.Since(began))
			errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, cluster.ErrDuplicate) })
			emails := map[string]bool{}
			for entry := range uniqueLogins(v.Node("a")).AllFrom(scenarios.Must(v.Node("a").Read(ctx))) {
				emails[entry.Value.Email] = true
			}
			if len(errs) != addresses || errors.Join(errs...) != nil || len(emails) != addresses+1 {
				t.Errorf("%d callers got no ErrDuplicate, for %d addresses: %v", len(errs), len(emails)-1, errors.Join(errs...))
			}
		})
	}
}

// A node that lags sees an entry with the value that is written, or a holder, although neither is true any more.
func TestUniqueFieldIsNotDecidedByAStaleNode(t *testing.T) {
	atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
		ctx, id := t.Context(), v.Follower()
		stale, leader := uniqueLogins(v.Node(id)), uniqueLogins(v.Node(v.Leader()))
		scenarios.Must(stale.Put(ctx, "moves", login{Email: "x"}))
		scenarios.Must(stale.Put(ctx, "leaves", login{Email: "y"}))
		scenarios.Must(stale.Put(ctx, "stays", login{Email: "z"}))
		var unchanged, freed, repeated error
		var writers sync.WaitGroup
		v.Behind(id, func(*cluster.Node) {
			scenarios.Must(leader.Update(ctx, "moves", setEmail("other")))
			scenarios.Must(leader.Put(ctx, "takes", login{Email: "x"}))
			scenarios.Must(leader.Delete(ctx, "leaves"))
			scenarios.Must(leader.Insert(ctx, "inserted", login{}))
			writers.Go(func() { _, unchanged = stale.Put(ctx, "moves", login{Email: "x", Visits: 1}) })
			writers.Go(func() { _, freed = stale.Put(ctx, "new", login{Email: "y"}) })
			writers.Go(func() { _, repeated = stale.Insert(ctx, "inserted", login{Email: "z"}) })
			time.Sleep(10 * time.Millisecond)
		})
		writers.Wait()
		if !errors.Is(unchanged, cluster.ErrDuplicate) || freed != nil || !errors.Is(repeated, cluster.ErrExists) {
			t.Errorf("a value that has moved: %v; a freed value: %v; a repeated Insert: %v", unchanged, freed, repeated)
		}
	})
}

func TestUpdatesOfABusyEntryCheckAUniqueField(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, logins := t.Context(), uniqueLogins(c.Node(c.Followers()[0]))
		c.SetLatency(2*time.Millisecond, 0)
		fillLogins(t, c.Node(c.Followers()[0]), loginsPath, 2)
		var callers sync.WaitGroup
		for i := range 90 {
			callers.Go(func() {
				var want error
				_, err := logins.Update(ctx, "k0", func(l login) (login, error) {
					l.Visits++
					l.Email, want = []string{l.Email, fmt.Sprint("new", i)}[i%2], nil
					if l.Visits > 30 { // by now, calls follow the pending updates of others
						l.Email, want = "old1", cluster.ErrDuplicate
					}
					return l, nil
				})
				if !errors.Is(err, want) {
					t.Errorf("caller %d: got %v, want %v", i, err, want)
				}
			})
		}
		callers.Wait()
		got := scenarios.Must(logins.Read(ctx, "k0")).Value
		if got.Visits != 30 {
			t.Errorf("the entry is %+v", got)
		}
	})
}

// runLogins runs test on one node. want checks the error of a write.
func runLogins(t *testing.T, test func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error))) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		test(t, c, func(target error) func(uint64, error) {
			return func(_ uint64, err error) {
				t.Helper()
				if !errors.Is(err, target) {
					t.Errorf("got %v, want %v", err, target)
				}
			}
		})
	})
}

func TestUniqueValueIsFreedWithItsEntry(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, logins, anna := t.Context(), uniqueLogins(c.Node("a")), login{Email: "anna"}
		want(nil)(logins.WithTTL(time.Minute).Put(ctx, "1", anna))
		want(cluster.ErrDuplicate)(logins.Put(ctx, "2", anna))
		c.Advance(2 * time.Minute)
		want(nil)(logins.Put(ctx, "2", anna))
		want(nil)(logins.Delete(ctx, "2"))
		want(nil)(logins.Put(ctx, "3", anna))
		want(nil)(logins.Update(ctx, "3", setEmail("Anna")))
		want(nil)(logins.Put(ctx, "4", anna))
		want(cluster.ErrDuplicate)(uniqueLogins(c.Restart("a")).Put(ctx, "5", anna))
	})
}

func TestUniqueFieldLeavesOtherErrorsAlone(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, logins, anna := t.Context(), uniqueLogins(c.Node("a")), login{Email: "anna"}
		want(nil)(logins.Insert(ctx, "1", anna))
		want(cluster.ErrExists)(logins.Insert(ctx, "1", anna))
		want(nil)(logins.Update(ctx, "1", setEmail("bert")))
		want(nil)(logins.Insert(ctx, "2", anna))
		want(cluster.ErrExists)(logins.Insert(ctx, "1", anna))
		want(cluster.ErrNotFound)(logins.Update(ctx, "3", setEmail("anna")))
		want(cluster.ErrConflict)(logins.Put(ctx, "2", anna, cluster.Unmodified(logins.Ref("2").Path(), 1)))
		want(cluster.ErrConflict)(logins.Put(ctx, "1", anna, cluster.Unmodified(logins.Ref("1").Path(), 1)))
		want(cluster.ErrExists)(logins.Put(ctx, "1", anna, cluster.Missing(logins.Ref("1").Path())))
		errFenced := errors.New("fenced")
		want(errFenced)(logins.Put(ctx, "3", anna, cluster.Exists(tree.Path{"lock"}).FailWith(errFenced)))

		cancelled, cancel := context.WithCancel(ctx)
		cancel()
		want(context.Canceled)(logins.Put(cancelled, "3", login{Email: "carl"}))
		key, _, err := logins.Create(ctx, login{Email: "carl"})
		if err != nil || scenarios.Must(logins.Get(key)).Value.Email != "carl" {
			t.Errorf("Create returned %q, %v", key, err)
		}
		want(nil)(c.Node("a").Put(ctx, loginsPath, "no map"))
		want(cluster.ErrWrongKind)(logins.Put(ctx, "1", anna))
	})
}

func TestUniqueTuplesAndSeveralRules(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, byEmail := t.Context(), uniqueLogins(c.Node("a"))
		logins := byEmail.Unique("tenant", "name")
		for i, l := range []login{{Email: "e", Tenant: "a", Name: "x"}, {Tenant: "a", Name: "y"}, {Tenant: "b", Name: "x"}, {Tenant: "a"}, {Tenant: "a"}, {}} {
			want(nil)(logins.Put(ctx, fmt.Sprint(i), l))
		}
		want(cluster.ErrDuplicate)(logins.Put(ctx, "new", login{Email: "e", Tenant: "c", Name: "x"}))
		_, err := logins.Put(ctx, "1", login{Tenant: "a", Name: "x"})
		scenarios.MustContain(t, err, []string{`"tenant" and "name"`})
		want(nil)(byEmail.Put(ctx, "1", login{Tenant: "a", Name: "x"}))
		want(nil)(cluster.NewMap[login](c.Node("a"), tree.Path{"other"}).Unique("email").Put(ctx, "1", login{Email: "e"}))
	})
}

func TestOldDuplicatesStayEditable(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, node, logins := t.Context(), c.Node("a"), uniqueLogins(c.Node("a"))
		const stored = `{"1":{"email":"x"},"2":{"email":"x"},"3":{"Email":"x"},"4":{"EMAIL":"y"},"broken":{"email":"z","visits":"many"}}`
		want(nil)(node.Put(ctx, loginsPath, scenarios.Must(tree.ParseJSON([]byte(stored)))))
		visit := func(l login) (login, error) { l.Visits = 1; return l, nil }
		want(nil)(logins.Update(ctx, "3", visit))
		want(nil)(logins.Put(ctx, "2", login{Email: "x", Name: "two"}))
		want(cluster.ErrDuplicate)(logins.Put(ctx, "new", login{Email: "y"}))
		_, err := logins.Put(ctx, "new", login{Email: "z"})
		if !errors.Is(err, cluster.ErrDuplicate) || strings.Contains(err.Error(), "broken") {
			t.Errorf("the value of an unreadable entry: %v", err)
		}
		want(nil)(logins.Put(ctx, "broken", login{Email: "z"}))
		scenarios.Must(logins.Migrate(ctx, visit))
		want(nil)(logins.Update(ctx, "1", setEmail("w")))
		want(cluster.ErrDuplicate)(logins.Update(ctx, "1", setEmail("x")))
	})
}

func TestUniqueFieldSeesTheTransactionsOwnWrites(t *testing.T) {
	atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
		node, logins := v.Node("a"), uniqueLogins(v.Node("a"))
		fillLogins(t, node, loginsPath, 70)
		scenarios.Must(node.Transact(t.Context(), func(tx *cluster.Tx) error {
			put := func(key, email string) error { return logins.Ref(key).PutIn(tx, login{Email: email}) }
			err := errors.Join(put("k0", ""), put("k1", "old0"), put("k0", "old1"), put("new", "fresh"))
			refused := put("refused", "fresh")
			if !errors.Is(refused, cluster.ErrDuplicate) {
				t.Errorf("a value that the transaction has written: %v", refused)
			}
			return err
		}))
		if scenarios.Must(logins.Get("k0")).Value.Email != "old1" || scenarios.Must(logins.Get("refused")).Exists {
			t.Error("the transaction must swap two values, and omit the refused write")
		}
	})
}

func TestMigrateRefusesDuplicatesWithinABatch(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, logins := t.Context(), uniqueLogins(c.Node("a"))
		fillLogins(t, c.Node("a"), loginsPath, 300)
		want(nil)(logins.Put(ctx, "k1a", login{Email: "Old1"}))
		upper := func(l login) (login, error) { l.Email = strings.ToUpper(l.Email); return l, nil }
		_, err := logins.Migrate(ctx, upper)
		failed, ok := errors.AsType[*cluster.Error](err)
		if !ok || !errors.Is(err, cluster.ErrDuplicate) || failed.Path.String() != "logins.k1a" {
			t.Errorf("got %v", err)
		}
		want(nil)(logins.Delete(ctx, "k1a"))
		scenarios.Must(logins.Migrate(ctx, upper))
		if holdersOf(ctx, c.Node("a"), "OLD1")+holdersOf(ctx, c.Node("a"), "OLD299") != 2 {
			t.Error("the second call has not migrated all entries")
		}
	})
}

func TestUniqueRefusesWhatItCannotCheck(t *testing.T) {
	runLogins(t, func(t *testing.T, c *clustertest.Cluster, want func(error) func(uint64, error)) {
		ctx, node, logins := t.Context(), c.Node("a"), uniqueLogins(c.Node("a"))
		for _, ops := range [][]cluster.Op{logins.Ref("1").PutOps(login{}), logins.WithTTL(time.Hour).Ref("1").InsertOps(login{})} {
			_, err := node.Apply(ctx, ops...)
			want(cluster.ErrInvalid)(0, err)
			_, err = node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(ops...) })
			want(cluster.ErrInvalid)(0, err)
		}
		for _, bad := range []cluster.Map[login]{logins.Unique("Email").Unique("name"), logins.Unique()} {
			for _, w := range emailWrites(ctx, node, bad) {
				w.prepare(t, node, w.name)
				err := w.run(w.name, "")
				if !errors.Is(err, cluster.ErrInvalid) {
					t.Errorf("%s: %v", w.name, err)
				}
			}
			want(cluster.ErrInvalid)(bad.Delete(ctx, "Update"))
			scenarios.Must(bad.Get("Update"))
		}
	})
}

func TestReconcilerChecksAUniqueField(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		fillLogins(t, node, loginsPath, 3)
		reconciler := scenarios.Must(recipe.NewReconciler[login](node, tree.Path{"controller"}, uniqueLogins(node), recipe.ReconcilerConfig{}))
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		var results sync.Map
		_ = reconciler.Run(ctx, "a", func(ctx context.Context, entry *recipe.Reconciliation[login]) error {
			_, err := entry.Update(ctx, setEmail("wanted"))
			results.Store(entry.Key, err)
			return nil
		})
		refused := 0
		for _, result := range results.Range {
			if err, _ := result.(error); errors.Is(err, cluster.ErrDuplicate) {
				refused++
			}
		}
		holders := holdersOf(t.Context(), node, "wanted")
		if holders != 1 || refused != 2 {
			t.Errorf("%d holders, %d refusals", holders, refused)
		}
	})
}

func TestUniqueHandlesShareOneIndexUntilTheMapIsGone(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		signUp := func(tenant string, entries int) {
			fillLogins(t, node, tree.Path{tenant}, entries)
			for i := range 3 {
				scenarios.Must(cluster.NewMap[login](node, tree.Path{tenant}).Unique("email").Put(t.Context(), "new", login{Email: fmt.Sprint(i)}))
			}
		}
		signUp("small", 10)
		signUp("stays", 100)
		signUp("gone", 100)
		scenarios.Must(node.Delete(t.Context(), tree.Path{"gone"}))
		signUp("later", 100)
		for tenant, want := range map[string]int{"small": 0, "stays": 1, "gone": 0, "later": 1} {
			got := scenarios.Inside(node).IndexesAt(tree.Path{tenant})
			if got != want {
				t.Errorf("%s: %d indexes, want %d", tenant, got, want)
			}
		}
	})
}

// A write must neither delete nor conflict with the collections below its entry.
func TestUniqueFieldIgnoresTheCollectionsBelowAnEntry(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, leader := c.Node(c.Followers()[0]), c.Node(c.Leader())
		ctx := testcluster.Within(t, time.Second)
		c.SetLatency(2*time.Millisecond, 0)
		fillLogins(t, node, loginsPath, 2)
		orders, logins := loginsPath.Child("k0").Child("orders"), uniqueLogins(node)
		scenarios.MustApply(t, node, cluster.Put(orders.Child("first"), 1))
		ordering, stop := context.WithCancel(ctx)
		var customer sync.WaitGroup
		customer.Go(func() {
			for ordering.Err() == nil {
				_, _ = leader.Apply(ordering, cluster.Create(orders, 1))
			}
		})
		defer customer.Wait()
		defer stop()
		scenarios.Must(logins.Put(ctx, "k0", login{Email: "old0", Visits: 1}))
		scenarios.Must(logins.Put(ctx, "k0", login{Email: "put"}))
		scenarios.Must(logins.Update(ctx, "k0", setEmail("updated")))
		scenarios.Must(logins.Migrate(ctx, func(l login) (login, error) { l.Email = strings.ToUpper(l.Email); return l, nil }))
		_, kept := node.Tree().Get(orders.Child("first"))
		if !kept || holdersOf(ctx, node, "UPDATED") != 1 {
			t.Errorf("the orders are kept: %t", kept)
		}
	})
}

// BenchmarkSignUp inserts an account with a new address, through a handle that is made for the call.
func BenchmarkSignUp(b *testing.B) {
	for _, accounts := range []int{100, 100_000} {
		node := scenarios.OpenReal(b, 1, nil)[0]
		fillLogins(b, node, loginsPath, accounts)
		scenarios.Must(uniqueLogins(node).Put(b.Context(), "first", login{Email: "first"})) // builds the index
		next := 0
		for _, unique := range []bool{false, true} {
			b.Run(fmt.Sprintf("accounts=%d/unique=%t", accounts, unique), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					logins := cluster.NewMap[login](node, loginsPath)
					if unique {
						logins = logins.Unique("email")
					}
					next++
					scenarios.Must(logins.Insert(b.Context(), fmt.Sprint("new", next), login{Email: fmt.Sprint("new", next)}))
				}
			})
		}
	}
}
