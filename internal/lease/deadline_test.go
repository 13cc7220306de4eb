package lease

import (
	"context"
	"errors"
	"testing"
	"time"
)

// TestDeadlineExpiresBeforeItsTimerFires simulates a process pause that delays the timer.
func TestDeadlineExpiresBeforeItsTimerFires(t *testing.T) {
	late := errors.New("late")
	d := NewDeadline(t.Context(), time.Minute, time.Now(), func() error { return late })
	defer d.End(nil)
	d.mu.timer.Reset(time.Hour)
	if d.Check(); d.Context().Err() != nil {
		t.Errorf("lost too early: %v", context.Cause(d.Context()))
	}
	d.mu.until = time.Now()
	if d.Check(); context.Cause(d.Context()) != late {
		t.Error("not lost although its time has passed")
	}
}
