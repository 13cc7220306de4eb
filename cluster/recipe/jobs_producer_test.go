package recipe_test

import (
	"fmt"
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type outgoingMail struct{ to string }

func (m outgoingMail) String() string               { return m.to }
func (m outgoingMail) MarshalText() ([]byte, error) { return []byte(m.to), nil }

func TestProducerMayUseATypeThatIsOnlyMarshaled(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, path, config := t.Context(), c.Node("a"), tree.Path{"mail"}, recipe.QueueConfig{TTL: time.Minute}
		must(must(recipe.NewJobs[fmt.Stringer](node, path, config))(t).Put(ctx, outgoingMail{"anna"}))(t)
		jobs := must(recipe.NewJobs[outgoingMail](node, path, config))(t)
		must(node.Apply(ctx, must(jobs.PutOps(outgoingMail{"bert"}, recipe.PutOptions{}))(t)...))(t)
		for _, want := range []string{"anna", "bert"} {
			if got := must(jobs.Queue.Take(ctx))(t).Value().Str(); got != want {
				t.Errorf("the job has the value %q, want %q", got, want)
			}
		}
	})
}
