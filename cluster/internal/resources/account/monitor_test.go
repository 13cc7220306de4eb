package account

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/appliedtest"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// monitored runs a test with an account whose monitor is running.
func monitored(t *testing.T, capacity, stateLimit int64, test func(t *testing.T, a *Account, log *appliedtest.Log)) {
	synctest.Test(t, func(t *testing.T) {
		log := appliedtest.NewLog(t)
		a := New(capacity, log.Applied)
		go a.Run(t.Context(), MonitorOptions{StateLimit: stateLimit, Log: hclog.NewNullLogger()})
		test(t, a, log)
	})
}

// sheddable returns a context that is cancelled when j is shed, which also ends j.
func sheddable(j *Job) context.Context {
	ctx, cancel := context.WithCancelCause(context.Background())
	j.OnShed(cancel)
	context.AfterFunc(ctx, j.End)
	return ctx
}

func overwrite(log *appliedtest.Log, round, bytes int) {
	log.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"text"}, Value: tree.StringValue(strings.Repeat(strconv.Itoa(round%10), bytes))})
}

func TestReadersOfOldTreesAreChargedOnceAndShed(t *testing.T) {
	monitored(t, 3*mib, 2*mib, func(t *testing.T, a *Account, log *appliedtest.Log) {
		var readers []context.Context
		for round := range 10 {
			overwrite(log, round, mib/2)
			for range 5 {
				j := a.Begin()
				j.KeepCurrent()
				readers = append(readers, sheddable(j))
			}
			time.Sleep(10 * time.Second)
			s, one := a.Stats(), tree.Internals.EstimateMemory(0, mib/2)
			if round <= 5 && (s.Used[OldTrees]/one != int64(round) || s.Shed > 0) || s.Used.Total() > s.Capacity*9/8 {
				t.Fatalf("with %d old trees: %+v", round, s)
			}
		}
		if newest := readers[len(readers)-1]; a.Stats().Shed == 0 || newest.Err() != nil {
			t.Errorf("%d readers were shed; the reader of the current tree: %v", a.Stats().Shed, newest.Err())
		}
	})
}

func TestSlowJobLosesItsTurnOnlyIfOthersWait(t *testing.T) {
	monitored(t, mib, mib, func(t *testing.T, a *Account, _ *appliedtest.Log) {
		slow := sheddable(mustReserve(t, a.Begin(), 2*mib))
		if time.Sleep(time.Hour); slow.Err() != nil {
			t.Fatal("the only job was shed")
		}
		if mustReserve(t, a.Begin(), mib); !errors.Is(context.Cause(slow), errs.ErrBusy) {
			t.Errorf("the slow job: %v", context.Cause(slow))
		}
	})
}

func TestRecordedWorkShedsRequestsBeforeWatches(t *testing.T) {
	monitored(t, 6*mib, mib, func(t *testing.T, a *Account, _ *appliedtest.Log) {
		large, small, install := a.Begin(), a.Begin(), a.Begin()
		if err := errors.Join(large.Retain(3*mib), small.Retain(SmallJob)); err != nil {
			t.Fatal(err)
		}
		request, watch, lock := sheddable(mustReserve(t, a.Begin(), 2*mib)), sheddable(large), sheddable(small)
		install.Record(Snapshots, 3*mib)
		if time.Sleep(time.Minute); request.Err() == nil || watch.Err() != nil {
			t.Errorf("the request: %v; the watch: %v", request.Err(), watch.Err())
		}
		install.Record(Snapshots, 8*mib)
		if time.Sleep(time.Minute); watch.Err() == nil || lock.Err() != nil {
			t.Errorf("the watch: %v; the small watch: %v", watch.Err(), lock.Err())
		}
	})
}

func TestOversizedStateReducesTheCapacity(t *testing.T) {
	monitored(t, mib/2, mib/4, func(t *testing.T, a *Account, log *appliedtest.Log) {
		for round, want := range []func() int64{
			func() int64 { return mib/2 + mib/4 - log.Applied.State().Memory() },
			func() int64 { return mib / 2 / 8 },
		} {
			overwrite(log, round, mib/4<<(2*round))
			if time.Sleep(time.Second); a.Stats().Capacity != want() {
				t.Errorf("the capacity is %d, want %d", a.Stats().Capacity, want())
			}
		}
	})
}

// A small mirror of a large cluster may store more keys than its whole capacity.
func TestKeysAreChargedAndLeaveRoomForWork(t *testing.T) {
	const capacity = 64 << 10
	monitored(t, capacity, mib, func(t *testing.T, a *Account, log *appliedtest.Log) {
		log.Entry(protocol.EncodeRaise(protocol.KnownLevel))
		for _, keys := range []int{10, 300} {
			for i := range keys {
				storeKey(t, log, i)
			}
			time.Sleep(time.Second + checkInterval/2)
			s, stored := a.Stats(), log.Applied.State().KeyMemory()
			if stored == 0 || s.Used[Keys] != stored || s.Capacity-stored != max(capacity-stored, capacity/8) {
				t.Errorf("%d keys take %d bytes, and the account has %+v", keys, stored, s)
			}
		}
	})
}

func TestHeapBeyondTheEstimatesShedsWork(t *testing.T) {
	log := appliedtest.NewLog(t)
	a, live, collections := New(80*mib, log.Applied), int64(0), uint64(0)
	m := &monitor{Account: a, StateLimit: mib, HeapLimit: 100 * mib, Log: hclog.NewNullLogger()}
	a.mu.heap.read = func() (int64, uint64) { return live, collections }
	request := sheddable(mustReserve(t, a.Begin(), 40*mib))
	for _, step := range []struct {
		live, capacity int64
		shed           bool
	}{{50 * mib, 80 * mib, false}, {90 * mib, 50 * mib, false}, {120 * mib, 20 * mib, true}, {10 * mib, 80 * mib, true}} {
		live, collections = step.live, collections+1
		if m.check(log.Applied.State()); a.Stats().Capacity != step.capacity || (request.Err() != nil) != step.shed {
			t.Errorf("with a heap of %d: the capacity is %d, and the request has %v", live, a.Stats().Capacity, request.Err())
		}
	}
}

// TestOldTreesMatchTheMeasuredHeap keeps trees between random bursts of writes, and then drops them.
func TestOldTreesMatchTheMeasuredHeap(t *testing.T) {
	liveHeap := func() int64 {
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its content for one more cycle
		live, _ := readHeap()
		return live
	}
	for seed := range uint64(8) {
		random, edit := rand.New(rand.NewPCG(seed, 0)), tree.New().Edit()
		groups, keys, textBytes := 1+random.IntN(20), 1+random.IntN(20_000), 1<<random.IntN(9)
		var kept []*tree.Tree
		for _, writes := range []int{10_000, random.IntN(10_000), 2000, random.IntN(100), 2000} {
			for range writes {
				at := tree.Path{strconv.Itoa(random.IntN(groups)), strconv.Itoa(random.IntN(keys))}
				value := tree.StringValue(strings.Repeat("x", 2+random.IntN(textBytes)))
				if seed%2 == 0 {
					at = at.Child("field")
				}
				if random.IntN(5000) == 0 {
					_ = edit.Remove(at[:1]) // the group may be missing
				} else if err := edit.Set(at, value); err != nil {
					t.Fatal(err)
				}
			}
			edit.Commit()
			kept = append(kept, edit.Tree())
		}
		current, estimate := kept[len(kept)-1], int64(0)
		var old oldTrees
		old.measure(kept, current)
		old.next = time.Time{}
		costs, _ := old.measure(kept, current)
		for _, cost := range costs {
			estimate += cost
		}
		clear(costs)
		with := liveHeap()
		clear(kept)
		measured := with - liveHeap()
		if t.Logf("seed %d: estimated %d, measured %d", seed, estimate, measured); estimate < measured*3/4-SmallJob || estimate > 3*measured+SmallJob {
			t.Fail()
		}
		runtime.KeepAlive(current)
	}
}

func TestStagedRestoreTakesThePlaceOfTheOverdraft(t *testing.T) {
	monitored(t, 3*mib, 2*mib, func(t *testing.T, a *Account, log *appliedtest.Log) {
		overdrawn := sheddable(mustReserve(t, a.Begin(), 4*mib))
		log.Entry(protocol.EncodeRaise(protocol.KnownLevel))
		log.Stage(make([]byte, 100<<10))
		if time.Sleep(time.Second); overdrawn.Err() == nil {
			t.Errorf("the overdrawn job was not shed: %+v", a.Stats())
		}
		began := time.Now()
		if mustReserve(t, a.Begin(), 4*mib); time.Since(began) < maxTurn/2 || time.Since(began) > maxTurn {
			t.Errorf("beside a restore that was abandoned, a large job waited %v", time.Since(began))
		}
	})
}

func TestJobOverdrawsIfTheOthersNeverEnd(t *testing.T) {
	monitored(t, 4*mib, mib, func(t *testing.T, a *Account, _ *appliedtest.Log) {
		mustReserve(t, a.Begin(), 3*mib)
		began := time.Now()
		if mustReserve(t, a.Begin(), 2*mib); time.Since(began) > maxWait+2*checkInterval {
			t.Errorf("the job waited %v", time.Since(began))
		}
	})
}

// Each client needs longer than one turn, and there is always another that waits.
func TestSheddingLetsEquallySlowJobsFinish(t *testing.T) {
	for _, needs := range []time.Duration{8 * time.Second, 30 * time.Second} {
		monitored(t, mib, mib, func(t *testing.T, a *Account, _ *appliedtest.Log) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*needs)
			defer cancel()
			var finished atomic.Int64
			var clients sync.WaitGroup
			for range 3 {
				clients.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(time.Second) {
						j := a.Begin()
						if shed := sheddable(j); j.Reserve(ctx, Queries, 2*mib) == nil {
							select {
							case <-time.After(needs):
								finished.Add(1)
							case <-shed.Done():
							}
						}
						j.End()
					}
				})
			}
			if clients.Wait(); finished.Load() < 25 {
				t.Errorf("%d jobs of %v finished in the time of 30", finished.Load(), needs)
			}

			time.Sleep(2 * time.Minute)
			sheddable(mustReserve(t, a.Begin(), 2*mib))
			began := time.Now()
			if mustReserve(t, a.Begin(), mib); time.Since(began) > maxTurn+time.Second {
				t.Errorf("later, a job waited %v for a client that had stalled", time.Since(began))
			}
		})
	}
}

// storeKey applies a command with the idempotency key of the given number.
func storeKey(t *testing.T, log *appliedtest.Log, number int) {
	t.Helper()
	key := protocol.Key{ID: [16]byte{byte(number), byte(number >> 8)}, Earliest: math.MaxUint64, Capacity: protocol.MaxKeyBytes}
	command, err := protocol.AppendKey(log.Command(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"a"}}), key)
	if err != nil {
		t.Fatal(err)
	}
	log.Entry(command)
}

func TestScanSkipsIdleJobsAndMissesNoOther(t *testing.T) {
	a, old, random := New(mib, nil), new(tree.Tree), rand.New(rand.NewPCG(1, 2))
	jobs := []*Job{a.Begin(), a.Begin(), a.Begin()}
	for step := range 2000 {
		i := random.IntN(len(jobs))
		switch j := jobs[i]; random.IntN(7) {
		case 0:
			j.Keep(old)
		case 1:
			j.Drop(old)
		case 2:
			j.OnShed(func(error) {})
		case 3:
			j.OnShed(nil)
		case 4:
			j.Record(Watches, []int64{SmallJob, SmallJob + 1, 2 * mib}[random.IntN(3)])
		case 5:
			a.shedJobs(nil)
		case 6:
			j.End()
			j.Keep(old)
			jobs[i] = a.Begin()
		}
		keepers, large := 0, false
		for _, j := range jobs {
			if large = large || j.shed != nil && j.held.Total() > SmallJob; j.kept.Load() != nil {
				keepers++
			}
		}
		if kept, sheddable := a.scanJobs(); kept[old] != keepers || sheddable != large {
			t.Fatalf("step %d: %d jobs keep the tree, want %d; sheddable is %v, want %v", step, kept[old], keepers, sheddable, large)
		}
		if visits := a.mu.keepers.Len(); visits != keepers {
			t.Fatalf("step %d: the next scan visits %d jobs, but %d keep a tree", step, visits, keepers)
		}
	}
}

func TestTreeThatIsKeptDuringAScanIsFound(t *testing.T) {
	a, old := New(mib, nil), new(tree.Tree)
	j := a.Begin()
	for range 1000 {
		var scan sync.WaitGroup
		j.Drop(old)
		scan.Go(func() { a.scanJobs() })
		scan.Go(func() { j.Keep(old) })
		scan.Wait()
		if kept, _ := a.scanJobs(); kept[old] != 1 {
			t.Fatalf("%d jobs keep the tree, want 1", kept[old])
		}
	}
}
