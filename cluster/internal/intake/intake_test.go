package intake

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
)

type nodeWithBudget int64

func (n nodeWithBudget) Memory() cluster.Memory { return cluster.Memory{Budget: int64(n)} }

func TestCountValues(t *testing.T) {
	for text, want := range map[string]int64{
		`1`: 1, `{}`: 1, `[ ]`: 1, `[{},{}]`: 3, `{"a":[1,2],"b":{"c":null}}`: 6, `["a,[\",{", "\\", [[0]]]`: 6,
	} {
		counter := valueCounter{values: 1}
		for i := range len(text) {
			counter.add([]byte{text[i]})
		}
		if got := counter.values; got != want {
			t.Errorf("%s has %d values, want %d", text, got, want)
		}
	}
}

func TestBodyWithTooManyValuesIsRejectedBeforeParsing(t *testing.T) {
	body := Body{Pool: NewPool(nodeWithBudget(16 << 20))}
	defer body.Release()
	_, err := body.Read(t.Context(), strings.NewReader("["+strings.Repeat("{},", 30_000)+"{}]"), -1)
	if !errors.Is(err, cluster.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestConcurrentBodiesStayWithinTheCapacityAndAllFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool, text := NewPool(nodeWithBudget(16<<20)), strings.Repeat("1", 100<<10)
		var wg sync.WaitGroup
		for range 40 {
			wg.Go(func() {
				body := Body{Pool: pool}
				defer body.Release()
				if got, err := body.Read(t.Context(), strings.NewReader(text), int64(len(text))); err != nil || string(got) != text {
					t.Errorf("read %d bytes, error %v", len(got), err)
				}
				pool.mu.Lock()
				if pool.used > pool.capacity+body.held {
					t.Errorf("%d bytes are reserved, the capacity is %d", pool.used, pool.capacity)
				}
				pool.mu.Unlock()
				time.Sleep(time.Second)
			})
		}
		wg.Wait()
		if pool.used != 0 || pool.overdrawn != nil {
			t.Errorf("%d bytes are still reserved", pool.used)
		}
	})
}

func TestFullPoolAdmitsSmallBodiesAndTimesOutLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(nodeWithBudget(16 << 20))
		read := func(size int) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := (&Body{Pool: pool}).Read(ctx, strings.NewReader(strings.Repeat("1", size)), -1)
			return err
		}
		if err := errors.Join(read(1<<20), read(1000)); err != nil {
			t.Error(err)
		}
		if err := read(100 << 10); !errors.Is(err, cluster.ErrBusy) {
			t.Errorf("got %v, want ErrBusy", err)
		}
	})
}
