//go:build unix

package cluster_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
)

// BenchmarkScraping measures the cost of scraping three nodes 10 times per second, 150 times
// Prometheus's default rate. It alternates write bursts with and without scraping, and reports the
// median over the pairs: %processor for CPU time per write, and %rate for writes per second.
func BenchmarkScraping(b *testing.B) {
	nodes := openReal(b, 3, nil)
	const writes = 50_000
	burst := func() (processor, took time.Duration) {
		began, used := time.Now(), processorTime(b)
		done := make(chan error)
		for writer := range 256 {
			go func() {
				for i := writer; i < writes; i += 256 {
					if _, err := nodes[i%3].Set(b.Context(), path("bench", fmt.Sprint(i%10_000)), i); err != nil {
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
		return processorTime(b) - used, time.Since(began)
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
	b.ReportMetric(median(processor), "%processor")
	b.ReportMetric(median(rate), "%rate")
}

func scrape(ctx context.Context, node *cluster.Node) {
	handler := web.Handler(node, web.Config{})
	for ctx.Err() == nil {
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
		_, _ = io.Copy(io.Discard, answer.Body)
		time.Sleep(100 * time.Millisecond)
	}
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
