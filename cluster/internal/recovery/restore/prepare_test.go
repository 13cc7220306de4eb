package restore

import (
	"testing"
	"testing/synctest"
	"time"
)

// The HTTP API ends a restore that reports no progress for its timeout.
func TestLongPreparationReportsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, last, done := time.Now(), time.Now(), make(chan struct{})
		time.AfterFunc(40*time.Second, func() { close(done) })
		progress := func() {
			if silent := time.Since(last); silent > preparingInterval {
				t.Errorf("no progress for %v", silent)
			}
			last = time.Now()
		}
		awaitPreparation(t.Context(), done, progress)
		if progress(); time.Since(began) != 50*time.Second {
			t.Errorf("waited for %v, want 50s", time.Since(began))
		}
	})
}
