package main

import (
	"context"
	"strings"
	"sync"
	"time"
)

// Gap runs a write load, and returns the longest time without an acknowledged write. Clients continue
// after a failed write.
func (w *Worker) Gap(load Load, gap *time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), load.Lasts)
	defer cancel()
	var clients sync.WaitGroup
	var mu sync.Mutex
	last := time.Now()
	acknowledged := func() {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		*gap, last = max(*gap, now.Sub(last)), now
	}
	value := strings.Repeat("v", load.Bytes)
	for i := range load.Clients {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if w.attempt(ctx, keyOf((i*7919+n)%load.Keys), value) == nil {
					acknowledged()
				}
			}
		})
	}
	clients.Wait()
	*gap = max(*gap, time.Since(last))
	return nil
}

// attemptTimeout limits one write while the leader may be down. retryPause follows a failed write.
const (
	attemptTimeout = 10 * time.Second
	retryPause     = time.Millisecond
)

func (w *Worker) attempt(ctx context.Context, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	err := w.member.Write(ctx, key, value)
	if err != nil {
		time.Sleep(retryPause)
	}
	return err
}
