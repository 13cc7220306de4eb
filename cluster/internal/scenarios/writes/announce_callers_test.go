package writes

import (
	"errors"
	"io"
	"iter"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// These calls can end without a write, so no log entry orders them after the shown one.
func TestCallsOnTheLeaderIncludeWhatAFollowerHasShown(t *testing.T) {
	runEarly(t, 3, nil, func(t *testing.T, c *earlyCluster) {
		revision, leader, ctx := c.show(), c.Node(c.leader), testcluster.Within(t, time.Minute)
		c.Disk(c.other).SetFlush(0) // its current flush continues
		errMissing := errors.New("the write is missing")
		wantShown := func(state *tree.Tree, err error) error {
			if err != nil {
				return err
			}
			_, found := state.Get(shownPath)
			if !found {
				return errMissing
			}
			return nil
		}
		var callers sync.WaitGroup
		for name, call := range map[string]func() error{
			"Backup": func() error {
				saved, err := leader.Backup(ctx, io.Discard)
				return wantShown(saved.Tree, err)
			},
			"TreeAt": func() error { return wantShown(leader.TreeAt(ctx, revision)) },
			"Transact": func() error {
				_, err := leader.Transact(ctx, func(tx *cluster.Tx) error {
					_, found := tx.Get(shownPath)
					if !found {
						return errMissing
					}
					return nil
				})
				return err
			},
			"Since": func() error {
				next, stop := iter.Pull2(leader.Watch(ctx, tree.Subtree(shownPath), cluster.Since(revision)))
				defer stop()
				event, err, _ := next()
				if err == nil && (event.Reset || !event.Exists) {
					return errMissing
				}
				return err
			},
		} {
			callers.Go(func() {
				err := call()
				if err != nil {
					t.Errorf("%s: %v", name, err)
				}
			})
		}
		callers.Wait()
		c.Net.Release(c.early, c.leader)
	})
}

// The mirror is ahead of every running member, which must not look like a rollback.
func TestMirrorKeepsWhatOnlyItsDeadMemberHasShown(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		scenarios.AcceptMirrors(cfg)
		cfg.Zone = cfg.ID
	}
	runEarly(t, 3, tune, func(t *testing.T, c *earlyCluster) {
		ctx := testcluster.Within(t, time.Minute)
		cfg := cluster.Config{Mirror: true, ID: "mirror", Zone: c.early, MirrorToken: scenarios.MirrorToken, Network: c.Net.Host("mirror"), Logger: testcluster.Logger(t, "mirror")}
		cfg.Join = []string{c.Peers[0].Address}
		mirror := scenarios.Must(cluster.Open(ctx, cfg))
		defer mirror.Close()
		scenarios.Must(mirror.Read(ctx))
		revision := c.show()
		if mirror.Tree().Revision() != revision {
			t.Fatalf("the mirror has revision %d, want %d", mirror.Tree().Revision(), revision)
		}
		c.Kill(c.early)
		c.Disk(c.other).SetFlush(0) // its current flush continues
		c.mustRead(revision, map[string]*cluster.Node{"mirror": mirror})
		scenarios.Must(mirror.Set(ctx, tree.Path{"next"}, true))
	})
}
