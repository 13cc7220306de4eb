package commands

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

func TestTopShowsPathsCallersAndMemory(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx := cluster.WithAuthor(t.Context(), "bill\ting\n")
		for i := range 30 {
			_, _ = c.Node("a").Set(ctx, tree.Path{"users", strconv.Itoa(i)}, i)
		}
		_, _ = c.Node("a").Set(t.Context(), tree.Path{"uploads"}, strings.Repeat("x", 50_000))
		c.Advance(2 * time.Second)
		view := topView{now: takeSample(t.Context(), clientOf(c, "a"))}
		var text strings.Builder
		for _, row := range view.all() {
			text.WriteString(strings.Join(strings.Fields(row.Text), " ") + "\n")
		}
		if err := view.now.printJSON(&text); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"\nusers.* 3 0 0 0\nuploads 0.1 0 0 0\n\n", `bill\u0009ing\u000a 3 0 0 0 0`, "MEMORY\nuploads 0 ", `"largest":[{"path":"uploads"`} {
			if !strings.Contains(text.String(), want) {
				t.Errorf("no %q in\n%s", want, &text)
			}
		}
	})
}

func TestMemoryWarningNamesTheLargestSubtrees(t *testing.T) {
	var log strings.Builder
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for i, node := 0, c.Node("a"); node.Memory().Share() < 0.8; i++ {
			if _, err := node.Set(t.Context(), tree.Path{"app", "uploads", strconv.Itoa(i)}, strings.Repeat("x", 100_000)); err != nil {
				t.Fatal(err)
			}
		}
		c.Advance(6 * time.Second)
		if got := largestText(pollAll(t.Context(), clientOf(c, "a"))); !strings.Contains(got, "are app.uploads (") {
			t.Errorf("the status has %q", got)
		}
	}, func(cfg *cluster.Config) {
		cfg.MemoryBudget, cfg.Logger = 16<<20, hclog.New(&hclog.LoggerOptions{Output: &log})
	})
	if !strings.Contains(log.String(), `largest="app.uploads (`) {
		t.Error(log.String())
	}
}
