package history

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
)

func TestRevertBesideAQueueMissesNoAcknowledgedWrite(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.DelayAll(2 * time.Millisecond)
		writer := recipeUser{v.Nodes[v.Leader()], t, testcluster.Within(t, time.Hour)}
		writer.queue("app.queues.mail", "", "A")
		for _, at := range []string{"app.new", "app.queues.new", "app.queues.mail.new"} {
			past := writer.set("app.n", 1)
			writer.set("app.n", 2)
			plan := scenarios.Must(v.Nodes[v.Follower()].PlanRevert(writer.ctx, dotted("app"), past))
			writer.set(at, 1)
			_, err := plan.Apply(writer.ctx)
			if !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("after a write to %s: got %v, want ErrConflict", at, err)
			}
		}
	})
}

func TestRevertBesideAQueueMissesNoWriteThatOvertakesIt(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.DelayAll(2 * time.Millisecond)
		writer := recipeUser{v.Nodes[v.Leader()], t, testcluster.Within(t, time.Hour)}
		writer.queue("app.queues.mail", "", "A")
		outcomes := map[bool]int{}
		for delay := range 24 {
			past := writer.set("app.n", 1)
			writer.set("app.n", 2)
			plan := scenarios.Must(v.Nodes[v.Follower()].PlanRevert(writer.ctx, dotted("app"), past))
			var written uint64
			var writing sync.WaitGroup
			writing.Go(func() {
				time.Sleep(time.Duration(delay) * time.Millisecond)
				written = scenarios.Must(writer.Put(writer.ctx, dotted(fmt.Sprint("app.queues.new", delay)), 1))
			})
			reverted, err := plan.Apply(writer.ctx)
			writing.Wait()
			if err == nil && written < reverted || err != nil && !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("after %d ms: the write has revision %d, and the revert returns %d, %v", delay, written, reverted, err)
			}
			outcomes[err == nil]++
		}
		if len(outcomes) < 2 {
			t.Errorf("the delays do not cover both orders: %v", outcomes)
		}
	})
}
