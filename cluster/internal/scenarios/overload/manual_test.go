package overload

import (
	"context"
	"errors"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
)

// Limiter bounds the number of computations that run at once. Share one in the whole process.
type Limiter chan struct{}

func NewLimiter() Limiter { return make(Limiter, runtime.GOMAXPROCS(0)) }

// Do waits for a free CPU, and then calls compute.
func (l Limiter) Do(ctx context.Context, compute func()) error {
	select {
	case l <- struct{}{}:
		defer func() { <-l }()
		compute()
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func TestManualHasTheTestedLimiter(t *testing.T) {
	_, code, found := strings.Cut(string(scenarios.Must(os.ReadFile("../../../../docs/overload.md"))), "```go\n// Limiter")
	code, _, _ = strings.Cut(code, "```")
	if !found || !strings.Contains(string(scenarios.Must(os.ReadFile("manual_test.go"))), code) {
		t.Errorf("Limiter differs from the manual:%s", code)
	}
}

func TestLimiterAdmitsOneComputationForEachCPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter, finish := NewLimiter(), make(chan struct{})
		for range runtime.GOMAXPROCS(0) {
			go limiter.Do(t.Context(), func() { <-finish })
		}
		synctest.Wait()
		err := limiter.Do(testcluster.Within(t, time.Second), func() { t.Error("one computation too many runs") })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the waiting call returned %v", err)
		}
		close(finish)
		if err := limiter.Do(t.Context(), func() {}); err != nil {
			t.Error(err)
		}
	})
}
