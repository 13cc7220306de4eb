package readindex

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFreshnessDoesNotFlapAtAnyLatency(t *testing.T) {
	const step = 100 * time.Millisecond
	for latency := step; latency < 20*time.Second; latency += step {
		synctest.Test(t, func(t *testing.T) {
			f, was := NewFreshness(time.Second), false
			for range 5 {
				began := time.Now()
				for time.Since(began) < latency {
					time.Sleep(step)
					_, lagging := f.Age()
					if was && !lagging {
						t.Fatalf("the node recovers although probes still take %v", latency)
					}
					was = lagging
				}
				f.Record(began)
			}
			if was != (2*latency > f.Limit) {
				t.Errorf("with probes of %v, lagging is %t", latency, was)
			}
			f.Record(time.Now())
			if age, lagging := f.Age(); age != 0 || lagging {
				t.Errorf("after a quick probe, the age is %v and lagging is %t", age, lagging)
			}
		})
	}
}
