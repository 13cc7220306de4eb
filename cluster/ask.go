package cluster

import (
	"context"
	"sync"
)

// askEach calls ask for all members concurrently, and returns the results in the
// same order. It waits for all calls, whose context ends after the election
// timeout.
func askEach[M, T any](ctx context.Context, n *Node, members []M, ask func(ctx context.Context, member M) T) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.ElectionTimeout)
	defer cancel()
	answers := make([]T, len(members))
	var asking sync.WaitGroup
	defer asking.Wait()
	for i, member := range members {
		asking.Add(1)
		started := n.tasks.Go(func(context.Context) {
			defer asking.Done()
			answers[i] = ask(ctx, member)
		})
		if !started {
			asking.Done()
			return nil, ErrClosed
		}
	}
	asking.Wait()
	return answers, nil
}
