package main

import (
	"context"
	"sync"
	"time"
)

// hedgeDelay is how long to wait for a read before also sending it to the next node. A healthy
// node takes longer only if the request makes it wait, and then both nodes wait.
const hedgeDelay = 2 * time.Second

// attempt is the result of a read at one address.
type attempt struct {
	// index is the position of the address in client.bases.
	index int
	body  []byte
	err   error
}

// callAny performs a hedged read. It adds the next address when all earlier attempts have failed or
// the latest one is slow. Slow attempts run until the deadline, because they may be waiting for a
// revision. The first success or definitive rejection is returned.
func (c *client) callAny(ctx context.Context, r request, deadline time.Time) ([]byte, error) {
	first := c.hedge(ctx, r, deadline, min(hedgeDelay, c.timeout/time.Duration(len(c.bases))))
	return first.body, first.err
}

// hedge implements callAny. It waits for delay before it adds the next address.
func (c *client) hedge(ctx context.Context, r request, deadline time.Time, delay time.Duration) attempt {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	answers := make(chan attempt, len(c.bases))
	ask := func(index int) {
		asking.Go(func() {
			body, err := c.callNode(ctx, c.bases[index], r, time.Until(deadline))
			answers <- attempt{index, body, err}
		})
	}
	return c.firstResponse(ctx, ask, answers, delay)
}

// firstResponse calls ask for each address as described at callAny, and returns the first success or
// definitive rejection.
func (c *client) firstResponse(ctx context.Context, ask func(index int), answers <-chan attempt, delay time.Duration) attempt {
	failed := &unreachableError{attempts: make([]error, len(c.bases))}
	silence := time.NewTimer(delay)
	defer silence.Stop()
	late := false
	for asked, ended := 0, 0; ended < len(c.bases); {
		if asked == ended || late {
			ask(asked)
			asked++
			silence.Reset(delay)
		}
		select {
		case a := <-answers:
			if a.err == nil || isDefinitive(a.err) || ctx.Err() != nil {
				return a
			}
			failed.attempts[a.index] = a.err
			ended++
			late = false
		case <-silence.C:
			late = asked < len(c.bases)
		}
	}
	return attempt{err: failed.mostInformative()}
}
