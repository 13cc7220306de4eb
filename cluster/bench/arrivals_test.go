package main

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestArrivalsKeepTheirRateAndCountAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		// The process pauses for the first of 10 seconds, so the slowest 1 % start at least 0.9 s late.
		sleep := func(d time.Duration) error {
			time.Sleep(max(d, time.Second-time.Since(began)))
			return nil
		}
		op := func(context.Context, int, string) error {
			time.Sleep(50 * time.Millisecond)
			return nil
		}
		done, err := runArrivals(Load{Lasts: 10 * time.Second, Apart: time.Millisecond, Keys: 1}, op, sleep)
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []float64{1000, 50, 950} {
			if got := done.figures("writes")[i]; math.Abs(got.Value-want) > want/10 {
				t.Errorf("%s: %v %s, want about %v", got.Name, got.Value, got.Unit, want)
			}
		}
	})
}
