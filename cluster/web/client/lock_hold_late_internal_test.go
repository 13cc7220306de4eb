package client

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestHoldOfAnExpiredLockIsLostAtOnce(t *testing.T) {
	// The client has no nodes, because it must not need a request to know this.
	held, stop := new(Client).Hold(t.Context(), Lock{TTL: time.Minute, Start: time.Now().Add(-time.Minute)})
	defer stop()
	if cause := context.Cause(held); !errors.Is(cause, ErrLockLost) || !errors.Is(cause, context.DeadlineExceeded) {
		t.Errorf("the context's cause is %v, want the loss of the lock at its deadline", cause)
	}
}
