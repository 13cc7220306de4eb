package transactions

import (
	"context"
	"fmt"
	"sync/atomic"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// migratedRecords is small, so that most batches of a migration meet an edit or a deletion.
const migratedRecords = 12

var (
	recordsPath = tree.Path{"migrated"}
	copiesPath  = tree.Path{"copies"}
)

// Migrations tests Map.Migrate beside edits, deletions and other migrations. Each edit or deletion
// atomically changes a record and a copy that no migration touches. The two differ if a migration
// loses an edit, drops a field that its type lacks, or recreates a record.
type Migrations struct {
	versions, done atomic.Int64
}

// versioned is the type of the migrations. It lacks the field edits.
type versioned struct {
	Version int64 `json:"version"`
}

// Step implements world.Workload.
func (m *Migrations) Step(c *world.Client, n world.Node) {
	key := fmt.Sprint("r", c.Pick("record", migratedRecords))
	record, copied := recordsPath.Child(key), copiesPath.Child(key)
	ctx, cancel := c.Timeout()
	defer cancel()
	var err error
	switch c.Choose("call", 6, 1, 2) {
	case 0:
		_, err = n.Apply(ctx, cluster.Add(record.Child("edits"), 1), cluster.Add(copied, 1))
	case 1:
		_, err = n.Apply(ctx, cluster.Delete(record), cluster.Delete(copied))
	default:
		err = m.migrate(ctx, c, n)
	}
	if err == nil {
		m.done.Add(1)
		m.ReadBack(c, n)
	} else if !world.Expected(err) {
		c.Find("a call failed unexpectedly: %v", err)
	}
}

// migrate raises all records to a new version, and checks those that existed throughout the call.
func (m *Migrations) migrate(ctx context.Context, c *world.Client, n world.Node) error {
	version, began := m.versions.Add(1), n.Tree().Revision()
	_, err := cluster.NewMap[versioned](n.Recipes().(*cluster.Node), recordsPath).Migrate(ctx, func(v versioned) (versioned, error) {
		return versioned{max(v.Version, version)}, nil
	})
	if err != nil {
		return err
	}
	records, _ := n.Tree().Get(recordsPath)
	for key, record := range records.Children() {
		if stored, _ := record.Child("version"); record.Created() <= began && stored.Value().Int() < version {
			c.Find("the migration to version %d skipped %s, which is %v", version, key, record.Value())
		}
	}
	return nil
}

// ReadBack implements world.Workload.
func (m *Migrations) ReadBack(c *world.Client, n world.Node) {
	state := n.Tree()
	for i := range migratedRecords {
		key := fmt.Sprint("r", i)
		record, exists := state.Get(recordsPath.Child(key))
		copied, wanted := state.Get(copiesPath.Child(key))
		if edits, _ := record.Child("edits"); exists != wanted || !edits.Value().Equal(copied.Value()) {
			c.Find("a migration undid a write: %s is %v at revision %d, but the copy of its edits is %v", key, record.Value(), state.Revision(), copied.Value())
		}
	}
}

// Check implements world.Workload. The clients have already reported their findings.
func (m *Migrations) Check() (findings []string, done int) { return nil, int(m.done.Load()) }
