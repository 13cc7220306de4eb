package service_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// inOwnProcess runs the test again in a process that has the given GOMEMLIMIT, because the heap and its
// limit belong to the process. It returns the configuration of a single node only in that process.
func inOwnProcess(t *testing.T, memoryLimit string) (_ cluster.Config, inside bool) {
	const marker = "MEMORY_TEST_PROCESS"
	if os.Getenv(marker) == "" {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=5m")
		child.Env = append(os.Environ(), marker+"=1", "GOMEMLIMIT="+memoryLimit)
		if output, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, output)
		}
		return cluster.Config{}, false
	}
	t.Setenv("GSTATE_DEV", "true")
	cfg, err := service.ConfigFromEnv()
	if err != nil {
		t.Fatal(err)
	}
	return cfg, true
}

type customer struct {
	Name, Email, City, Country string
	Balance                    int
}

// openWithRecords returns a node that has 50,000 records in a map.
func openWithRecords(t *testing.T, cfg cluster.Config) (*cluster.Node, cluster.Map[customer]) {
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	for from := 0; from < 50_000; from += 5000 {
		records := make(map[string]customer)
		for i := from; i < from+5000; i++ {
			records[strconv.Itoa(i)] = customer{Balance: i}
		}
		if _, err := node.Set(t.Context(), tree.Path{"customers"}, records); err != nil {
			t.Fatal(err)
		}
	}
	return node, cluster.NewMap[customer](node, tree.Path{"customers"})
}

// holdHeap gives the service data of its own, and returns once the node has had time to notice.
func holdHeap(t *testing.T, mebibytes int) {
	data := make([]byte, mebibytes<<20)
	t.Cleanup(func() { runtime.KeepAlive(data) })
	runtime.GC()
	time.Sleep(200 * time.Millisecond)
}

func TestHeapOfTheServiceDoesNotEndAWatchThatHoldsNothing(t *testing.T) {
	tier.Long(t)
	cfg, inside := inOwnProcess(t, "256MiB")
	if !inside {
		return
	}
	node, customers := openWithRecords(t, cfg)
	var watches []func() (cluster.MapEvent[customer], error, bool)
	for round, mebibytes := range []int{0, 130, 100} { // the sum exceeds any limit of the heap
		holdHeap(t, mebibytes)
		next, stop := iter.Pull2(customers.Watch(t.Context(), []cluster.WatchOption{cluster.EveryChange()}[:round%2]...))
		defer stop()
		if _, err, _ := next(); err != nil {
			t.Fatalf("round %d: the new watch: %v", round, err)
		}
		if _, err := customers.Put(t.Context(), "new"+strconv.Itoa(round), customer{}); err != nil {
			t.Fatal(err)
		}
		watches = append(watches, next)
		for i, next := range watches {
			if event, err, _ := next(); err != nil || len(event.Changes) != 1 {
				t.Fatalf("round %d: watch %d has %d changes: %v", round, i, len(event.Changes), err)
			}
		}
	}

	// A client's sorted list would take real memory, for which there is no room.
	server := httptest.NewServer(web.Handler(node, web.Config{Authorize: policy.Everyone}))
	defer server.Close()
	response, err := http.Get(server.URL + "/v1/watch?text=" + url.QueryEscape("customers[order Balance, Name]"))
	if err != nil {
		t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode != http.StatusTooManyRequests {
		t.Errorf("the client's watch has status %d: %+v", response.StatusCode, node.WorkMemory())
	}
	if _, err := customers.Put(t.Context(), "last", customer{}); err != nil {
		t.Fatal(err)
	}
	if _, err, _ := watches[0](); err != nil {
		t.Errorf("after the client's watch: %v", err)
	}
}

func TestSortedWatchEndsOnlyNearGOMEMLIMIT(t *testing.T) {
	tier.Long(t)
	cfg, inside := inOwnProcess(t, "256MiB")
	if !inside {
		return
	}
	node, _ := openWithRecords(t, cfg)
	query, err := tree.ParseQueryText("customers[order Balance]")
	if err != nil {
		t.Fatal(err)
	}
	holdHeap(t, 130)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next, stop := iter.Pull2(node.Watch(ctx, query))
	defer stop()
	if _, err, _ := next(); err != nil {
		t.Fatalf("with a third of the limit free: %v", err)
	}
	holdHeap(t, 90)
	if _, err, _ := next(); !errors.Is(err, cluster.ErrBusy) {
		t.Errorf("at the limit: %v", err)
	}
}

func TestRunDoesNotTakeItsOwnSoftLimitForTheAvailableMemory(t *testing.T) {
	fromEnv, inside := inOwnProcess(t, "")
	if !inside {
		return
	}
	available := cluster.ProcessMemoryLimit()
	for _, test := range []struct{ heapLimit, budget, want uint64 }{
		{fromEnv.HeapLimit, 0, available},
		{0, 0, available},
		{fromEnv.HeapLimit, 64 << 20, 64 << 20},
		{70 << 20, 0, 80 << 20}, // the state must not outgrow a soft limit that the program has lowered
	} {
		cfg := fromEnv
		cfg.HeapLimit, cfg.MemoryBudget = test.heapLimit, test.budget
		ctx, cancel := context.WithCancel(t.Context())
		var budget uint64
		err := service.Run(ctx, cfg, service.Options{NoHTTP: true}, func(s *service.Service) error {
			budget = uint64(s.Node.Memory().Budget)
			cancel()
			return nil
		})
		if cancel(); err != nil || budget != test.want {
			t.Errorf("%+v: the budget is %d: %v", test, budget, err)
		}
	}
}

func TestWatchThatSharesAViewsQueryTakesNoRoomOfAFullHeap(t *testing.T) {
	tier.Long(t)
	cfg, inside := inOwnProcess(t, "256MiB")
	if !inside {
		return
	}
	node, customers := openWithRecords(t, cfg)
	for i := range 500 {
		if _, err := node.Set(t.Context(), tree.Path{"staff", strconv.Itoa(i)}, customer{Balance: i}); err != nil {
			t.Fatal(err)
		}
	}
	query, err := tree.ParseQueryText("staff[order Balance]")
	if err != nil {
		t.Fatal(err)
	}
	view := cluster.NewChangeView(node, tree.Subtree(tree.Path{"customers"}), func(events int, _ cluster.Event) int { return events + 1 })
	defer view.Close()
	whole, stop := iter.Pull2(customers.Watch(t.Context()))
	defer stop()
	whole()
	holdHeap(t, 230)
	if _, err := customers.Put(t.Context(), "new", customer{}); err != nil {
		t.Fatal(err)
	}
	if _, err, _ := whole(); err != nil {
		t.Fatal(err)
	}
	sorted, stop := iter.Pull2(node.Watch(t.Context(), query))
	defer stop()
	if _, err, _ := sorted(); err != nil {
		t.Errorf("%v: %+v", err, node.WorkMemory())
	}
}
