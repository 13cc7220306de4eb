package typed

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
)

// These are the four versions of "Renaming a field" in docs/typed-data.md. They rename name to title,
// and turn the string size into the number points. An edit extends the text and increments the number.
type (
	cardV1 struct {
		Name string `json:"name"`
		Size string `json:"size"`
	}
	cardV2 struct {
		cardV1
		cardV4
	}
	cardV3 cardV2
	cardV4 struct {
		Title  string `json:"title"`
		Points int    `json:"points"`
	}
)

func (c cardV1) Read() (string, int) { n, _ := strconv.Atoi(c.Size); return c.Name, n }
func (c cardV2) Read() (string, int) { return c.cardV1.Read() }
func (c cardV3) Read() (string, int) { return c.cardV4.Read() }
func (c cardV4) Read() (string, int) { return c.Title, c.Points }

func (cardV1) With(s string, n int) cardV1   { return cardV1{s, strconv.Itoa(n)} }
func (c cardV2) With(s string, n int) cardV2 { return cardV2{c.cardV1.With(s, n), c.cardV4.With(s, n)} }
func (c cardV3) With(s string, n int) cardV3 { return cardV3(cardV2(c).With(s, n)) }
func (cardV4) With(s string, n int) cardV4   { return cardV4{s, n} }

// cardService is one version of a service.
type cardService struct {
	edit    func(node *cluster.Node, key string)
	read    func(node *cluster.Node, key string) (string, int)
	migrate func(node *cluster.Node)
}

func newCardService[T interface {
	Read() (string, int)
	With(string, int) T
}](ctx context.Context) cardService {
	cards := func(node *cluster.Node) cluster.Map[T] { return cluster.NewMap[T](node, migratedPath) }
	return cardService{
		edit: func(node *cluster.Node, key string) {
			scenarios.Must(cards(node).Upsert(ctx, key, func(c T, _ bool) (T, error) {
				text, n := c.Read()
				return c.With(text+"x", n+1), nil
			}))
		},
		read: func(node *cluster.Node, key string) (string, int) {
			return scenarios.Must(cards(node).Read(ctx, key)).Value.Read()
		},
		migrate: func(node *cluster.Node) {
			scenarios.Must(cards(node).Migrate(ctx, func(c T) (T, error) { return c.With(c.Read()), nil }))
		},
	}
}

func TestChangingAStructLosesNoEdit(t *testing.T) {
	// A digit deploys that version, m migrates with the running version, and r removes the old fields.
	for _, test := range []struct {
		name, steps string
		loses       bool
	}{
		{"forward", "2m34r", false},
		{"a rollback from each step", "212m12m323434r34r", false},
		{"all the way back", "2m34r3m21", false},
		{"without version 3", "2m4", true},
		{"without the migration", "23", true},
		{"back without the migration", "2m3432", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
				if lost := changeCards(t, c, test.steps); (lost != "") != test.loses {
					t.Errorf("lost edits: %q; want a loss: %v", lost, test.loses)
				}
			})
		})
	}
}

// changeCards performs the steps while two instances edit cards, and describes the first wrong read.
func changeCards(t *testing.T, c *clustertest.Cluster, steps string) (lost string) {
	ctx := testcluster.Within(t, time.Minute)
	versions := map[rune]cardService{
		'1': newCardService[cardV1](ctx), '2': newCardService[cardV2](ctx),
		'3': newCardService[cardV3](ctx), '4': newCardService[cardV4](ctx),
	}
	nodes := []*cluster.Node{c.Node(c.Leader()), c.Node(c.Followers()[0])}
	running, edits := versions['1'], map[string]int{}
	for at, step := range steps {
		var work sync.WaitGroup
		instances := []cardService{running, running}
		switch step {
		case 'm':
			work.Go(func() { running.migrate(nodes[1]) })
		case 'r':
			work.Go(func() { removeOldCardFields(ctx, t, nodes[1]) })
		default:
			instances[1] = versions[step]
		}
		for i, instance := range instances {
			// The second card is never edited again, so only a migration converts it.
			for _, key := range []string{"shared", fmt.Sprint("card", at, "-", i)} {
				edits[key]++
				work.Go(func() { instance.edit(nodes[i], key) })
			}
		}
		work.Wait()
		for i, instance := range instances {
			for key, want := range edits {
				if text, n := instance.read(nodes[i], key); len(text) != want || n != want {
					return fmt.Sprintf("after %s, %s has %q and %d, want %d edits", steps[:at+1], key, text, n, want)
				}
			}
		}
		running = instances[1]
	}
	return ""
}

func removeOldCardFields(ctx context.Context, t *testing.T, node *cluster.Node) {
	type obsolete struct {
		Name json.RawMessage `json:"name,omitempty,case:strict"`
		Size json.RawMessage `json:"size,omitempty,case:strict"`
	}
	old := cluster.NewMap[obsolete](node, migratedPath)
	scenarios.Must(old.Migrate(ctx, func(obsolete) (obsolete, error) { return obsolete{}, nil }))
	for entry, err := range old.All() {
		if err != nil || entry.Value.Name != nil || entry.Value.Size != nil {
			t.Errorf("%s still has %s, %v", entry.Key, entry.Value, err)
		}
	}
}

// This is "Removing a field" of docs/typed-data.md.
func TestStrictFieldRemovesOnlyItsOwnSpelling(t *testing.T) {
	type loose struct {
		UserID json.RawMessage `json:"userID,omitempty"`
	}
	type strict struct {
		UserID json.RawMessage `json:"userID,omitempty,case:strict"`
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		got, want := withoutFieldsOf[strict](t, node), `{"both":{"n":1,"userId":2},"other":{"n":1,"userId":2}}`
		if got != want {
			t.Errorf("with case:strict, got %s, want %s", got, want)
		}
		got, want = withoutFieldsOf[loose](t, node), `{"both":{"n":1},"other":{"n":1}}`
		if got != want {
			t.Errorf("without case:strict, got %s, want %s", got, want)
		}
	})
}

// withoutFieldsOf stores records with two spellings of a key, and returns what remains once a migration has cleared T.
func withoutFieldsOf[T any](t *testing.T, node *cluster.Node) string {
	scenarios.Must(node.Put(t.Context(), migratedPath, map[string]map[string]int{
		"both":  {"n": 1, "userID": 1, "userId": 2},
		"other": {"n": 1, "userId": 2},
	}))
	scenarios.Must(cluster.NewMap[T](node, migratedPath).Migrate(t.Context(), func(T) (cleared T, _ error) { return cleared, nil }))
	records, _ := node.Tree().Get(migratedPath)
	return records.Value().String()
}
