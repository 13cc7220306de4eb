package recipes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	appsPattern   = "tenants.*.apps"
	tenantCount   = 3
	appsPerTenant = 4
	settingCount  = 3
	// valueCount is small, so that changes are often undone.
	valueCount = 3
)

// app is an entry of the workload Reconcilers. It depends on its tenant's plan and on one setting.
type app struct {
	Spec   appSpec   `json:"spec"`
	Status appStatus `json:"status"`
	// Token is the highest fencing token that has written a status, and FormerToken a lower one that has written after it.
	Token       uint64 `json:"token"`
	FormerToken uint64 `json:"formerToken"`
	// Incarnation is a random number that only the creation of an app sets. It is 0 if the app has none or was overwritten.
	Incarnation int `json:"incarnation"`
	// Misdirected reports that a call for an earlier app with this key has written the status.
	Misdirected bool `json:"misdirected"`
	// Child is the value that the last transaction has also written at childPath, or 0.
	Child int64 `json:"child"`
}

// appSpec is the part of an app that clients write.
type appSpec struct {
	// Version is positive, so that a missing status never matches.
	Version int `json:"version"`
	// Uses is the number of a setting.
	Uses int `json:"uses"`
}

// appStatus is what a call has seen. A missing dependency is 0.
type appStatus struct {
	Spec    appSpec `json:"spec"`
	Plan    int64   `json:"plan"`
	Setting int64   `json:"setting"`
}

func tenantPath(tenant int) tree.Path { return tree.Path{"tenants", fmt.Sprint("t", tenant)} }

func appPath(tenant, number int) tree.Path {
	return tenantPath(tenant).Child("apps").Child(fmt.Sprint("a", number))
}

func settingPath(number int) tree.Path { return tree.Path{"settings", fmt.Sprint("s", number)} }

// dependencies returns the paths of the plan and the setting of the app at path.
func (a app) dependencies(path tree.Path) [2]tree.Path {
	return [2]tree.Path{{path[0], path[1], "plan"}, settingPath(a.Spec.Uses)}
}

// wantedStatus returns the right status for the app at path, given the dependencies in t.
func (a app) wantedStatus(t *tree.Tree, path tree.Path) appStatus {
	paths := a.dependencies(path)
	plan, _ := t.Get(paths[0])
	setting, _ := t.Get(paths[1])
	return appStatus{Spec: a.Spec, Plan: plan.Value().Int(), Setting: setting.Value().Int()}
}

// withStatus returns the app as an owner writes it. A former owner's write leaves its evidence in the app,
// so the checker also sees writes whose outcome is unknown.
func (a app) withStatus(status appStatus, token uint64, incarnation int) app {
	a.Misdirected = a.Misdirected || a.Incarnation != 0 && a.Incarnation != incarnation
	if token < a.Token {
		a.FormerToken = token
	}
	a.Status, a.Token = status, max(a.Token, token)
	return a
}

// childPath returns the path of the child object of the app at path.
func childPath(path tree.Path) tree.Path { return tree.Path{"children", path[1], path[3]} }

// updateWithChild changes an app, and writes a new value to both the app and its child object.
func updateWithChild(tx *cluster.Tx, ref cluster.Ref[app], change func(app) (app, error)) error {
	value := int64(tx.Revision())
	if err := tx.Put(childPath(ref.Path()), value); err != nil {
		return err
	}
	return ref.UpdateIn(tx, func(a app) (app, error) {
		a.Child = value
		return change(a)
	})
}

// checkWriters requires that neither a former owner nor a call for an earlier app has written the app.
func (a app) checkWriters(c *world.Client, key string) {
	if a.Misdirected {
		c.Violate(writesStay, "%s was created during a call, which then wrote its status; want ErrNotFound", key)
	}
	if a.FormerToken != 0 {
		c.Violate(ownership.FencesHold, "token %d updated %s after a successor had (the latest is token %d); want a rejection", a.FormerToken, key, a.Token)
	}
}

// changeApps makes one random change to an app, a parent or a dependency.
func changeApps(c *world.Client, n world.Node) {
	tenant, value := c.Random.IntN(tenantCount), 1+c.Random.IntN(valueCount)
	path, setting := appPath(tenant, c.Random.IntN(appsPerTenant)), settingPath(c.Random.IntN(settingCount))
	spec := appSpec{Version: value, Uses: c.Random.IntN(settingCount)}
	parents := []tree.Path{tenantPath(tenant), tenantPath(tenant).Child("apps"), {"settings"}}
	changes := []cluster.Op{
		cluster.Put(path.Child("spec"), spec),
		cluster.Put(path, app{Spec: spec}),
		cluster.Put(tenantPath(tenant).Child("plan"), value),
		cluster.Put(setting, value),
	}
	if c.Pick("delete", 5) == 0 {
		changes = []cluster.Op{cluster.Delete(path), cluster.Delete(setting), cluster.Delete(parents[c.Random.IntN(len(parents))])}
	}
	ops := []cluster.Op{changes[c.Random.IntN(len(changes))]}
	if c.Pick("recreate", 4) == 0 {
		deleted := []tree.Path{path, path, path, tenantPath(tenant).Child("apps")}[c.Random.IntN(4)]
		created := app{Spec: spec}
		if c.Random.IntN(4) != 0 { // without an incarnation, the new app can equal the old one
			created.Incarnation = c.Random.IntN(1 << 30)
		}
		ops = []cluster.Op{cluster.Delete(deleted), cluster.Put(path, created)}
	}
	ctx, cancel := c.Timeout()
	defer cancel()
	if _, err := n.Apply(ctx, ops...); err != nil && !world.Expected(err) {
		c.Find("a change of the apps failed unexpectedly: %v", err)
	}
}

// changeAppsConcurrently makes changes so close together that they meet the calls that they cause.
func changeAppsConcurrently(c *world.Client, n world.Node) {
	var writers sync.WaitGroup
	for range 3 {
		writer := c.Fork()
		writers.Go(func() {
			for range 4 {
				changeApps(writer, n)
				time.Sleep(writer.UpTo(30 * time.Millisecond))
			}
		})
	}
	writers.Wait()
}

// changeAllSpecs gives every possible app a spec that it has never had.
func changeAllSpecs(c *world.Client, n world.Node) {
	var ops []cluster.Op
	for i := range tenantCount * appsPerTenant {
		ops = append(ops, cluster.Put(appPath(i/appsPerTenant, i%appsPerTenant).Child("spec"), appSpec{Version: valueCount + 1}))
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := n.Apply(ctx, ops...); err != nil {
		c.Find("a change of the apps failed without faults: %v", err)
	}
}

// awaitStatuses requires that all statuses come to match, and reports whether they have. It looks up
// each possible app, so that it does not rely on the group's listing.
func awaitStatuses(c *world.Client, n world.Node, event string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := n.Read(ctx); err != nil {
		c.Find("node %s serves no read after %s: %v", c.Home, event, err)
		return false
	}
	apps, err := cluster.NewGroup[app](c.Node(c.Home), appsPattern)
	if err != nil {
		c.Find("the group of the apps was refused: %v", err)
		return false
	}
	var compared *tree.Tree
	var mismatch string
	matched := world.Eventually(reconciledMax, func() bool {
		if now := n.Tree(); now != compared {
			compared, mismatch = now, findMismatch(c, apps, now)
		}
		return mismatch == ""
	})
	if !matched {
		c.Violate(statusesMatch, "%v after %s, %s", reconciledMax, event, mismatch)
	}
	return matched
}

// findMismatch describes an app in t whose status is wrong, or returns "".
func findMismatch(c *world.Client, apps cluster.Group[app], t *tree.Tree) string {
	for i := range tenantCount * appsPerTenant {
		path := appPath(i/appsPerTenant, i%appsPerTenant)
		if _, exists := t.Get(path); !exists {
			continue
		}
		entry, err := apps.Ref(path.String()).GetFrom(t)
		if err != nil {
			return err.Error()
		}
		entry.Value.checkWriters(c, path.String())
		if child, _ := t.Get(childPath(path)); entry.Value.Child != 0 && child.Value().Int() != entry.Value.Child {
			c.Violate("a call's transaction is atomic", "the child of %v is %v; want %d", path, child.Value(), entry.Value.Child)
		}
		if want := entry.Value.wantedStatus(t, path); entry.Value.Status != want {
			return fmt.Sprintf("%v has the status %+v at revision %d; want %+v", path, entry.Value.Status, t.Revision(), want)
		}
	}
	return ""
}
