package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestForEndsWithTheTimeOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, step := range []struct {
			pause, elapsed time.Duration
			want           bool
		}{
			{2 * time.Second, 2 * time.Second, true},
			{2 * time.Second, 3 * time.Second, false},
			{0, 3 * time.Second, false}, // the timer is due too
		} {
			if got := For(ctx, step.pause); got != step.want || time.Since(began) != step.elapsed {
				t.Errorf("For(%v) = %v at %v, want %v at %v", step.pause, got, time.Since(began), step.want, step.elapsed)
			}
		}
	})
}
