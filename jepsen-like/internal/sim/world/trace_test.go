package world

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLivelockEndsRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace := newTrace(nil)
		for range 3 * mostAtOnce {
			if _, err := trace.Write([]byte("busy\n")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Nanosecond)
		}
		defer func() {
			if said, ok := recover().(string); !ok || !strings.HasPrefix(said, "livelock: ") {
				t.Errorf("panic with %v", said)
			}
		}()
		for range mostAtOnce + 1 {
			if _, err := trace.Write([]byte("stuck\n")); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestTraceHashDependsOnOrder(t *testing.T) {
	of := func(records ...string) string {
		trace := newTrace(nil)
		for _, record := range records {
			if _, err := trace.Write([]byte(record)); err != nil {
				t.Fatal(err)
			}
		}
		_, sum := trace.sum()
		return sum
	}
	if one, other := of("a", "b"), of("a", "b"); one != other {
		t.Errorf("%s, and then %s", one, other)
	}
	if one, other := of("a", "b"), of("b", "a"); one == other {
		t.Error("another order has the same hash")
	}
}
