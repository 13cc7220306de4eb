package system

import (
	"context"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// gstate is a gstate member, embedded as in a service.
type gstate struct{ node *cluster.Node }

// gstateWith returns a function that opens a member with the settings of base.
func gstateWith(base cluster.Config) Open {
	return func(n Node) (Member, error) {
		cfg := base
		cfg.ID, cfg.Dir, cfg.Listen, cfg.MirrorToken = id(n.Number), n.Dir, n.Listen, mirrorToken
		for i, address := range n.Addresses {
			cfg.Peers = append(cfg.Peers, cluster.Peer{ID: id(i), Address: address})
		}
		node, err := cluster.Open(context.Background(), cfg)
		if err != nil {
			return nil, err
		}
		return gstate{node}, nil
	}
}

// id returns the ID of a member.
func id(number int) string { return fmt.Sprint("n", number) }

// prefix is the parent of all keys.
const prefix = "bench"

// keyPath returns the path at which a key is stored.
func keyPath(key string) tree.Path { return tree.Path{prefix, key} }

func (g gstate) Write(ctx context.Context, key, value string) error {
	_, err := g.node.Set(ctx, keyPath(key), value)
	return err
}

func (g gstate) Read(ctx context.Context, key string) (string, error) {
	t, err := g.node.Read(ctx)
	if err != nil {
		return "", err
	}
	return valueIn(t, key), nil
}

func (g gstate) Local(_ context.Context, key string) (string, error) {
	return valueIn(g.node.Tree(), key), nil
}

func valueIn(t *tree.Tree, key string) string {
	item, _ := t.Get(keyPath(key))
	if item.Len() > 0 {
		return item.Value().String()
	}
	return item.Value().Str()
}

func (g gstate) Watch(ctx context.Context, key string, ready func(), onValue func(string)) error {
	for event, err := range g.node.Watch(ctx, tree.Subtree(keyPath(key))) {
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case event.Synced:
			ready()
		default:
			onValue(event.Value.Str())
		}
	}
	return nil
}

func (g gstate) Leads() bool { return g.node.Status().Role == cluster.RoleLeader }

func (g gstate) Term() uint64 { return g.node.Status().Term }

func (g gstate) Close() error { return g.node.Close() }
