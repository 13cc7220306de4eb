package world

import (
	"context"
	"time"
)

// joinWait is how long Start waits for a joining node. After that the start continues in the
// background, because the cluster may have no leader.
const joinWait = time.Second

// joining is the start of a joining node. ended is closed when it has finished.
type joining struct {
	giveUp context.CancelFunc
	ended  chan struct{}
}

// admit starts a joining node and waits for at most joinWait. The start continues until it finishes
// or the node is killed.
func (f *Fleet) admit(id string) error {
	ctx, giveUp := context.WithCancel(f.T.Context())
	start := &joining{giveUp, make(chan struct{})}
	f.state.Lock()
	f.state.members.joining[id] = start
	f.state.Unlock()
	f.serving.Go(func() {
		defer close(start.ended)
		defer giveUp()
		if err := f.begin(ctx, id); err != nil {
			f.crashed(id, err)
		}
	})
	select {
	case <-start.ended:
	case <-time.After(joinWait):
	}
	return nil
}

// isJoining reports whether a node's start is still in progress.
func (f *Fleet) isJoining(id string) bool {
	start := f.joining(id)
	if start == nil {
		return false
	}
	select {
	case <-start.ended:
		return false
	default:
		return true
	}
}

// endJoining cancels a node's start if it is still in progress.
func (f *Fleet) endJoining(id string) {
	if start := f.joining(id); start != nil {
		start.giveUp()
		<-start.ended
	}
}

func (f *Fleet) joining(id string) *joining {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.members.joining[id]
}
