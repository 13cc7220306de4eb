package fake

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"

	"example.com/gstate/jepsen-like/model"
)

// saved is a backup: a tree and its items' lifetimes.
type saved struct {
	tree      *model.Tree
	lifetimes map[string]life
}

// backupLocked responds with the number of a backup that the cluster keeps in memory.
func (c *Cluster) backupLocked() (int, any, error) {
	tree := c.mu.tree
	if c.bug == OldBackup {
		tree = c.mu.old
	}
	c.mu.backups = append(c.mu.backups, saved{tree.Clone(), maps.Clone(c.mu.lifetimes)})
	return http.StatusOK, len(c.mu.backups), nil
}

// ReadBackup returns a backup's revision and its content as JSON.
func (c *Cluster) ReadBackup(_ context.Context, backup []byte) (revision uint64, root json.RawMessage, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, err := c.savedLocked(backup)
	if err != nil {
		return 0, nil, err
	}
	whole, _ := s.tree.Get("")
	return s.tree.Revision, jsonOf(whole), nil
}

func (c *Cluster) savedLocked(backup []byte) (saved, error) {
	var number int
	if err := json.Unmarshal(backup, &number); err != nil || number < 1 || number > len(c.mu.backups) {
		return saved{}, fmt.Errorf("there is no backup %.20q", backup)
	}
	return c.mu.backups[number-1], nil
}

// restoreLocked replaces the state with a backup.
func (c *Cluster) restoreLocked(request *http.Request) (int, any, error) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return invalid(err)
	}
	s, err := c.savedLocked(body)
	if err != nil {
		return invalid(err)
	}
	if !c.ledLocked() {
		return reject("no_leader", 0)
	}
	whole, _ := s.tree.Get("")
	if now, _ := c.mu.tree.Get(""); c.bug == MergingRestore {
		members := maps.Clone(now.JSON.(map[string]any))
		maps.Copy(members, whole.JSON.(map[string]any))
		whole.JSON = members
	}
	c.applyLocked(model.Effect{"": whole}, byWrite)
	c.mu.lifetimes = maps.Clone(s.lifetimes)
	return http.StatusOK, map[string]any{"revision": c.mu.tree.Revision}, nil
}
