//go:build unix

package lock_test

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

func TestLockWorksInAClusterFullOfItemsWithATTL(t *testing.T) {
	node, ctx := openLockNode(t, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }), clitest.Context(t)
	written := 0
	for _, size := range []int{200_000, 10_000, 1} {
		var err error
		for ; err == nil; written++ {
			item := tree.Path{"cache", strconv.Itoa(written)}
			_, err = node.Apply(ctx, cluster.Insert(item, strings.Repeat("x", size)), cluster.Expire(item, 24*time.Hour))
		}
		if !errors.Is(err, cluster.ErrQuota) {
			t.Fatal(err)
		}
	}
	if err := node.SetQuota(ctx, nil, cluster.Quota{Items: 1}); err != nil {
		t.Fatal(err)
	}
	runLock(ctx, node.url, "--", "echo", "mine").Check(t, cli.ExitOK, "mine\n", "")
}
