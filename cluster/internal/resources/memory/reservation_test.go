package memory_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
)

// About 39 kB are free, which is less than four wide records would add by unpacking.
func TestSmallWritesShareABatchNearTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, batches := peertest.New(t, "a"), 0
		limiter, command := newLimiter(t, n, func(ctx context.Context, commands [][]byte) (propose.Result, error) {
			batches++
			return n.Propose(ctx, commands)
		})
		var commands [][]byte
		for i := range uint64(12) {
			commands = append(commands, command(2+i, set(fmt.Sprint("key", i), 0)))
		}
		if result, err := limiter.Propose(t.Context(), commands); err != nil || result.Answers[11].Code != protocol.CodeOK || batches != 1 {
			t.Errorf("%d batches: %+v, %v", batches, result.Answers, err)
		}
	})
}
