package records

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func putAs[T any](a tenant, value T) {
	scenarios.Must(cluster.NewRef[T](a.node, acmePath).Put(a.ctx, value))
}

func TestTypeDecidesWhichChildrenAreFields(t *testing.T) {
	type (
		embedded struct{ *org }
		inlined  struct {
			Extra org `json:",embed"`
		}
		declaring struct {
			Orders map[string]int `json:",omitempty"`
		}
		ignoring struct {
			Orders map[string]int `json:"-"`
		}
		strict struct {
			Name string `json:"name,case:strict"`
		}
	)
	const orders = `"orders":{"o1":1}`
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		for name, c := range map[string]struct {
			put  func()
			want string
		}{
			"a pointer":              {func() { putAs(a, &org{Name: "new"}) }, `{"name":"new",` + orders + `}`},
			"a nil pointer":          {func() { putAs[*org](a, nil) }, `null`},
			"a nil embedded pointer": {func() { putAs(a, embedded{}) }, `{` + orders + `}`},
			"the option embed":       {func() { putAs(a, inlined{org{Name: "new"}}) }, `{"name":"new",` + orders + `}`},
			"a declared map":         {func() { putAs(a, declaring{}) }, `{"labels":{"a":1}}`},
			"an ignored map":         {func() { putAs(a, ignoring{}) }, `{"labels":{"a":1},` + orders + `}`},
			"a strict name":          {func() { putAs(a, strict{"new"}) }, `{"labels":{"a":1},"name":"new",` + orders + `}`},
			"a Go map":               {func() { putAs(a, map[string]int{"n": 1}) }, `{"n":1}`},
		} {
			a.store(`{"NAME":"old","labels":{"a":1},` + orders + `}`)
			c.put()
			a.expect("the put of "+name, c.want)
		}
	})
}

func TestRecordExpiresWithItsCollectionsWhichKeepTheirOwnTTL(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		a.store(`{"name":"old","orders":{"o1":1,"o2":1}}`)
		scenarios.MustApply(a.t, a.node, cluster.Expire(ordersPath.Child("o1"), 2*time.Second))
		scenarios.Must(a.WithTTL(5*time.Second).Put(a.ctx, org{}))
		time.Sleep(4 * time.Second)
		scenarios.Must(a.WithTTL(5*time.Second).Update(a.ctx, rename))
		time.Sleep(4 * time.Second)
		a.expect("a renewal", `{"name":"x","orders":{"o2":1}}`)
		time.Sleep(3 * time.Second)
		a.expect("the TTL", `null`)
	})
}

type validatedOrg org

func (o validatedOrg) Validate() error {
	if o.Name == "" {
		return errors.New("the name is empty")
	}
	return nil
}

func TestSettingUpdateRepairsABadValueBesideACollection(t *testing.T) {
	atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
		for _, bad := range []string{`"name":""`, `"NAME":1`} {
			a.store(`{` + bad + `,"orders":{"o1":1}}`)
			setting := cluster.NewSetting(a.node, acmePath, validatedOrg{})
			scenarios.Must(setting.Update(a.ctx, func(validatedOrg) (validatedOrg, error) { return validatedOrg{Name: "new"}, nil }))
			a.expect("the repair of "+bad, `{"labels":null,"name":"new","orders":{"o1":1}}`)
		}
	})
}

func TestTransactionThatIgnoresAFailedConditionConflictsIfItComesToHold(t *testing.T) {
	flag := tree.Path{"flag"}
	for name, c := range map[string]struct {
		condition     cluster.Condition
		before, rival cluster.Op
	}{
		"Exists":  {cluster.Exists(flag), cluster.Delete(flag), cluster.Put(flag, 1)},
		"Missing": {cluster.Missing(flag), cluster.Put(flag, 1), cluster.Delete(flag)},
		"Equals":  {cluster.Equals(flag, 2), cluster.Put(flag, 1), cluster.Put(flag, 2)},
	} {
		atBothLevels(t, func(a tenant, _ *testcluster.Virtual) {
			scenarios.MustApply(a.t, a.node, c.before)
			scenarios.Must(a.node.Transact(a.ctx, func(tx *cluster.Tx) error {
				err := a.PutIn(tx, org{Name: "held"}, c.condition)
				if err == nil {
					return nil
				}
				scenarios.MustApply(a.t, a.node, c.rival)
				return a.PutIn(tx, org{Name: "failed"})
			}))
			a.expect(name, `{"name":"held"}`)
		})
	}
}
