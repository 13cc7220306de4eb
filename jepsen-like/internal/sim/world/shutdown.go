package world

import (
	"context"
	"errors"
	"sync"
	"time"
)

// endTimeout is how long a graceful shutdown waits for requests, as in cmd/node.
const endTimeout = 8 * time.Second

// CanEnd returns nil.
func (f *Fleet) CanEnd() error { return nil }

// End shuts a node down gracefully and waits for it.
func (f *Fleet) End(id string) error {
	f.endJoining(id)
	server, node := f.release(id)
	if server == nil {
		return nil
	}
	defer f.Enter(id)()
	resumed := f.Resume(id)
	ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
	defer cancel()
	var draining sync.WaitGroup
	draining.Go(func() {
		if server.Shutdown(ctx) != nil {
			_ = server.Close() // abort the remaining requests
		}
	})
	// The node's shutdown ends the streams that the server waits for.
	err := node.Shutdown(ctx)
	draining.Wait()
	return errors.Join(resumed, err)
}

// Succeed restarts a node as soon as it has shut down. Only real processes can overlap on one
// directory.
func (f *Fleet) Succeed(id string) error {
	if err := f.End(id); err != nil {
		return err
	}
	return f.Start(id)
}

// Open starts a node and reports whether it opened. Any damage to its files then stays.
func (f *Fleet) Open(id string) (opened bool, err error) {
	err = f.Start(id)
	if opened = f.Node(id) != nil; opened {
		f.keep(id, nil)
	}
	return opened, err
}
