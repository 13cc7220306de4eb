//go:build unix && cgo

package sqlite

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

type gstateStore struct {
	ctx      context.Context
	node     *cluster.Node
	accounts cluster.Map[account]
}

func openGstate(tb testing.TB) store {
	node, err := cluster.Open(tb.Context(), cluster.Config{Dev: true, Logger: hclog.NewNullLogger()})
	check(tb, err)
	tb.Cleanup(func() { check(tb, node.Close()) })
	return gstateStore{tb.Context(), node, cluster.NewMap[account](node, tree.Path{"accounts"})}
}

func (s gstateStore) load(rows []row) error {
	for batch := range slices.Chunk(rows, 500) {
		var ops []cluster.Op
		for _, r := range batch {
			ops = append(ops, s.accounts.Ref(r.key).InsertOps(r.account)...)
		}
		_, err := s.node.Apply(s.ctx, ops...)
		if err != nil {
			return err
		}
	}
	for _, field := range []string{"email", "team", "plan", "created"} {
		_, err := s.accounts.AddIndex(field)
		if err != nil {
			return err
		}
	}
	return nil
}

// settle searches, because the node updates its indexes in the background and a search waits for that.
func (s gstateStore) settle() error {
	_, err := s.accounts.Find(cluster.Search{Limit: 1})
	return err
}

func (s gstateStore) all() ([]row, error) { return s.find(cluster.Search{}) }

func (s gstateStore) get(key string) ([]row, error) {
	entry, err := s.accounts.Get(key)
	if !entry.Exists {
		return nil, err
	}
	return []row{{entry.Key, entry.Value}}, err
}

func (s gstateStore) put(r row) error {
	_, err := s.accounts.Put(s.ctx, r.key, r.account)
	return err
}

func (s gstateStore) insert(r row) error {
	_, err := s.accounts.Insert(s.ctx, r.key, r.account)
	return err
}

func (s gstateStore) addToBalance(key string, amount int64) error {
	_, err := s.accounts.Update(s.ctx, key, func(a account) (account, error) {
		a.Balance += amount
		return a, nil
	})
	return err
}

func (s gstateStore) delete(key string) error {
	_, err := s.accounts.Delete(s.ctx, key)
	return err
}

func (s gstateStore) inTeam(team string) ([]row, error) {
	return s.find(cluster.Search{Where: tree.Field("team").Equals(team)})
}

func (s gstateStore) createdSince(since int64) ([]row, error) {
	return s.find(cluster.Search{Where: tree.Field("created").AtLeast(since), OrderBy: "created", Limit: 20})
}

func (s gstateStore) withEmailOrTeam(email, team string) ([]row, error) {
	return s.find(cluster.Search{Where: tree.Or(tree.Field("email").Equals(email), tree.Field("team").Equals(team))})
}

func (s gstateStore) find(search cluster.Search) ([]row, error) {
	page, err := s.accounts.Find(search)
	rows := make([]row, len(page.Entries))
	for i, entry := range page.Entries {
		rows[i] = row{entry.Key, entry.Value}
	}
	return rows, err
}

func (s gstateStore) countOnPlan(plan string) (int64, error) {
	query, err := s.accounts.CountQuery(tree.Field("plan").Equals(plan))
	if err != nil {
		return 0, err
	}
	count, _ := s.node.Eval(query)
	return count.Int(), nil
}

func (s gstateStore) signUp(r row) (int64, error) {
	_, err := s.accounts.Unique("email").Insert(s.ctx, r.key, r.account)
	if errors.Is(err, cluster.ErrDuplicate) {
		return 0, nil
	}
	return 1, err
}

func (s gstateStore) setLogins(logins int) (int64, error) {
	result, err := s.accounts.Migrate(s.ctx, func(a account) (account, error) {
		a.Logins = logins
		return a, nil
	})
	return int64(result.Changed), err
}
