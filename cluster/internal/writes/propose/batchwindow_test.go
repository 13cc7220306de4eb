package propose

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestSmallEntryWaitsForTheWritersOfTheLastOne(t *testing.T) {
	const ms, us = time.Millisecond, time.Microsecond
	for name, test := range map[string]struct {
		// The previous batch had last commands and completed after took.
		last int
		took time.Duration
		// New commands of the given size arrive at these times.
		come  []time.Duration
		bytes int
		delay time.Duration
	}{
		"a lone writer":         {1, ms, []time.Duration{1010 * us}, 1, 1010 * us},
		"all come again":        {3, ms, []time.Duration{1010 * us, 1020 * us, 1300 * us}, 1, 1300 * us},
		"one stays away":        {3, ms, []time.Duration{1010 * us, 1020 * us}, 1, 2 * ms},
		"one more in between":   {1, ms, []time.Duration{500 * us, 1100 * us}, 1, 1100 * us},
		"after a slow entry":    {3, 50 * ms, []time.Duration{51 * ms}, 1, 50*ms + writerWait + 3*writerWaitEach},
		"after very many":       {8000, 50 * ms, []time.Duration{51 * ms}, 1, 50*ms + maxWait},
		"behind a slow entry":   {3, 50 * ms, []time.Duration{ms}, 1, maxWait},
		"long after many":       {100, ms, []time.Duration{5 * ms}, 1, 5 * ms},
		"a large one meanwhile": {3, ms, []time.Duration{500 * us}, batchWindowBytes, 500 * us},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, began := New(nil, noRoundTrip), time.Now()
			p.window.proposed()
			time.AfterFunc(test.took, func() { p.window.completed(test.last, test.took) })
			for _, at := range test.come {
				time.AfterFunc(at, func() { p.proposals <- proposalOf(1, test.bytes) })
			}
			if batch, _ := p.gather(t.Context(), nil); len(batch) != len(test.come) || time.Since(began) != test.delay {
				t.Errorf("%s: %d go after %v, want all after %v", name, len(batch), time.Since(began), test.delay)
			}
		})
	}
}

func noRoundTrip() time.Duration { return 0 }

func TestGroupsOverlapOnlyIfTheNetworkIsTheLimit(t *testing.T) {
	const ms = time.Millisecond
	for name, test := range map[string]struct {
		roundTrip time.Duration
		// inFlight groups were proposed 4 ms apart. Groups take 30 ms.
		inFlight int
		waits    time.Duration
	}{
		"slow disk":               {ms, 1, maxWait},
		"long link":               {28 * ms, 1, 0},
		"long link, none":         {28 * ms, 0, 0},
		"long link, many at once": {28 * ms, 9, 8 * 4 * ms / batchesPerRoundTrip},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := New(nil, func() time.Duration { return test.roundTrip })
			for range 50 {
				p.window.proposed()
				p.window.completed(100, 30*ms)
			}
			for range test.inFlight {
				time.Sleep(4 * ms)
				p.window.proposed()
			}
			began := time.Now()
			p.proposals <- proposalOf(1, 1)
			if p.gather(t.Context(), nil); time.Since(began) != test.waits {
				t.Errorf("%s: the group waits %v, want %v", name, time.Since(began), test.waits)
			}
		})
	}
}
