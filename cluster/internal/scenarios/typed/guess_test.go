package typed

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestAGuessAboutUnknownFieldsIsLoggedOnceForEachType(t *testing.T) {
	rename := func(cards []cardV4) ([]cardV4, error) {
		cards[0].Title += "!"
		return cards, nil
	}
	add := func(cards []cardV4) ([]cardV4, error) { return append(cards, cardV4{Points: len(cards)}), nil }
	lists := tree.Path{"lists"}
	for name, edit := range map[string]func(context.Context, *cluster.Node, func([]cardV4) ([]cardV4, error)){
		"Update": func(ctx context.Context, node *cluster.Node, change func([]cardV4) ([]cardV4, error)) {
			scenarios.Must(cluster.NewMap[[]cardV4](node, lists).Update(ctx, "a", change))
		},
		"Migrate": func(ctx context.Context, node *cluster.Node, change func([]cardV4) ([]cardV4, error)) {
			scenarios.Must(cluster.NewMap[[]cardV4](node, lists).Migrate(ctx, change))
		},
		"Setting": func(ctx context.Context, node *cluster.Node, change func([]cardV4) ([]cardV4, error)) {
			scenarios.Must(cluster.NewSetting[[]cardV4](node, lists.Child("a"), nil).Update(ctx, change))
		},
	} {
		var log scenarios.LogRecorder
		tune := func(cfg *cluster.Config) { cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil))) }
		testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
			node := v.Node(v.Leader())
			expectWarnings := func(after string, want int) {
				scenarios.AwaitIdle()
				lines := slices.DeleteFunc(log.Take(), func(line string) bool {
					return !strings.HasPrefix(line, "WARN an update had to guess") || !strings.Contains(line, "in a map")
				})
				if len(lines) != want {
					t.Errorf("%s: %d warnings after %s, want %d", name, len(lines), after, want)
				}
			}
			scenarios.Must(node.Put(t.Context(), lists.Child("a"), []map[string]any{{"title": "t", "points": 9, "owner": "anna"}}))
			edit(t.Context(), node, add)
			expectWarnings("an addition", 0)
			edit(t.Context(), node, rename)
			expectWarnings("a renaming", 1)
			edit(t.Context(), node, rename)
			expectWarnings("another renaming", 0)

			scenarios.Must(cluster.NewRef[[]cardV1](node, lists.Child("a")).Update(t.Context(), func(cards []cardV1) ([]cardV1, error) {
				cards[0].Name = "n"
				return cards, nil
			}))
			expectWarnings("an edit through another type", 1)
		})
	}
}

// UpdateIn needs only its transaction, so a program may use a handle without a node.
func TestAGuessDoesNotCrashAHandleWithoutANode(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, path := v.Node(v.Leader()), tree.Path{"list"}
		scenarios.Must(node.Put(t.Context(), path, []map[string]any{{"title": "t", "points": 9, "owner": "anna"}}))
		scenarios.Must(node.Transact(t.Context(), func(tx *cluster.Tx) error {
			return cluster.NewRef[[]cardV4](nil, path).UpdateIn(tx, func(cards []cardV4) ([]cardV4, error) {
				cards[0].Title = "renamed"
				return cards, nil
			})
		}))
		item, _ := node.Tree().Get(path)
		if got, want := item.Value().String(), `[{"owner":"anna","points":9,"title":"renamed"}]`; got != want {
			t.Errorf("the list is %s, want %s", got, want)
		}
	})
}
