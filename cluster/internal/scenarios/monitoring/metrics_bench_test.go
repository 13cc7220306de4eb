//go:build unix

package monitoring

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// BenchmarkScraping measures the cost of scraping three nodes 10 times per second, 150 times
// Prometheus's default rate. It alternates write bursts with and without scraping, and reports the
// median over the pairs: %processor for CPU time per write, and %rate for writes per second.
func BenchmarkScraping(b *testing.B) {
	nodes := scenarios.OpenReal(b, 3, nil)
	const writes = 50_000
	burst := func() (processor, took time.Duration) {
		began, used := time.Now(), scenarios.CPUTime(b)
		done := make(chan error)
		for writer := range 256 {
			go func() {
				for i := writer; i < writes; i += 256 {
					if _, err := nodes[i%3].Set(b.Context(), tree.Path{"bench", fmt.Sprint(i % 10_000)}, i); err != nil {
						done <- err
						return
					}
				}
				done <- nil
			}()
		}
		for range 256 {
			if err := <-done; err != nil {
				b.Fatal(err)
			}
		}
		return scenarios.CPUTime(b) - used, time.Since(began)
	}
	burst() // warm-up
	var processor, rate []float64
	for b.Loop() {
		without, alone := burst()
		ctx, stop := context.WithCancel(b.Context())
		for _, node := range nodes {
			go scrape(ctx, node)
		}
		with, beside := burst()
		stop()
		processor = append(processor, 100*(with.Seconds()/without.Seconds()-1))
		rate = append(rate, 100*(beside.Seconds()/alone.Seconds()-1))
	}
	b.ReportMetric(scenarios.Median(processor), "%processor")
	b.ReportMetric(scenarios.Median(rate), "%rate")
}

func scrape(ctx context.Context, node *cluster.Node) {
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
	for ctx.Err() == nil {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
		_, _ = io.Copy(io.Discard, answer.Body)
		time.Sleep(100 * time.Millisecond)
	}
}
