package intake

import (
	"context"
	"errors"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
)

type smallNode struct {
	Node
	*account.Account
}

func (smallNode) Memory() cluster.Memory { return cluster.Memory{Budget: 16 << 20} }

func (n smallNode) BeginRequest(ctx context.Context) (context.Context, func()) {
	ctx, _, end := n.Join(ctx)
	return ctx, end
}

type testGate struct {
	*Gate
	account *account.Account
}

// smallGate returns a gate with 1 MiB.
func smallGate() testGate {
	a := account.New(1<<20, nil)
	return testGate{NewGate(smallNode{Account: a}), a}
}

func begin(g testGate) *Request {
	q, _ := g.Begin(httptest.NewRecorder(), httptest.NewRequest("PUT", "/", nil))
	return q
}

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
	body := begin(smallGate())
	defer body.End()
	_, err := body.ReadBody(t.Context(), strings.NewReader("["+strings.Repeat("{},", 30_000)+"{}]"), -1)
	if !errors.Is(err, cluster.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestConcurrentBodiesStayWithinTheCapacityAndAllFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate, text := smallGate(), strings.Repeat("1", 100<<10)
		var wg sync.WaitGroup
		for range 40 {
			wg.Go(func() {
				body := begin(gate)
				defer body.End()
				if got, err := body.ReadBody(t.Context(), strings.NewReader(text), int64(len(text))); err != nil || string(got) != text {
					t.Errorf("read %d bytes, error %v", len(got), err)
				}
				if s := gate.account.Stats(); s.Used.Total() > s.Capacity*9/8+body.body+40*account.SmallJob {
					t.Errorf("%d bytes are reserved, the capacity is %d", s.Used.Total(), s.Capacity)
				}
				time.Sleep(time.Second)
			})
		}
		wg.Wait()
		if used := gate.account.Stats().Used.Total(); used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	})
}

func TestFullAccountAdmitsSmallBodiesAndTimesOutLargeOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := smallGate()
		read := func(size int) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := begin(gate).ReadBody(ctx, strings.NewReader(strings.Repeat("1", size)), -1)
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
