package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// batchingClient is a client whose requests take 1 ms to reach a node, and which counts them.
type batchingClient struct {
	*Client
	batchCount, singleCount atomic.Int32
}

// newBatchingClient returns a client of the node id. If onBatch is not nil, it gets the batches in place of the node.
func newBatchingClient(t *testing.T, c *clustertest.Cluster, id string, onBatch func(http.Handler, *http.Request) (*http.Response, error)) *batchingClient {
	// With one CPU, goroutines that are runnable together share a batch also on a busy machine.
	before := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(before) })
	node, b := web.Handler(c.Node(id), web.Config{Authorize: policy.Everyone, Batches: true}), new(batchingClient)
	transport := fakehttp.Func(func(r *http.Request) (*http.Response, error) {
		time.Sleep(time.Millisecond)
		if r.URL.Path != api.BatchRoute {
			b.singleCount.Add(1)
		} else if b.batchCount.Add(1); onBatch != nil {
			return onBatch(node, r)
		}
		return fakehttp.Handler(node.ServeHTTP).RoundTrip(r)
	})
	b.Client = &Client{bases: []string{"http://" + id}, route: new(route), batches: newBatcher(), timeout: api.DefaultTimeout, http: &http.Client{Transport: transport}, untraced: true}
	return b
}

// together makes n calls at the same moment.
func together(t *testing.T, n int, call func(i int, path tree.Path) error) {
	t.Helper()
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			err := call(i, tree.Path{"items", strconv.Itoa(i)})
			if err != nil {
				t.Errorf("call %d: %v", i, err)
			}
		})
	}
	callers.Wait()
}

func expectError(err, want error) error {
	if errors.Is(err, want) {
		return nil
	}
	return fmt.Errorf("got the error %v, want %v", err, want)
}

func TestConcurrentCallsShareRequestsAndKeepTheirResults(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const callers = 300
		nodes, ctx := newBatchingClient(t, c, "a", nil), t.Context()
		together(t, callers, func(i int, path tree.Path) error {
			text := fmt.Sprintf("\"\\\n<é> %d", i) + strings.Repeat("x", i*5)
			written, err := nodes.Insert(ctx, path, text)
			if err != nil {
				return err
			}
			item, err := nodes.Get(ctx, path, Linearizable())
			var got string
			if err != nil || json.Unmarshal(item.Value, &got) != nil || got != text || item.Modified != written {
				return fmt.Errorf("read %s at %d, wrote at %d, error %v", item.Value, item.Modified, written, err)
			}
			_, err = nodes.Put(ctx, path, i, IfUnmodified(written-uint64(i%2)))
			if i%2 == 1 && written > 1 {
				return expectError(err, ErrConflict)
			}
			if i%2 == 1 {
				return nil
			}
			result, failed := nodes.Transact(ctx, Transaction{Then: []Op{Add(path, 1)}})
			if err != nil || failed != nil || string(result.Results[0]) != strconv.Itoa(i+1) {
				return fmt.Errorf("results %s, errors %v and %v", result.Results, err, failed)
			}
			return nil
		})
		if nodes.batchCount.Load()+nodes.singleCount.Load() > callers || len(nodes.batches.lanes) > 0 {
			t.Errorf("%d batches and %d single requests; %d lanes remain", nodes.batchCount.Load(), nodes.singleCount.Load(), len(nodes.batches.lanes))
		}
	})
}

func TestBatchedCallsSeeEachOthersWritesOnEveryKindOfNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*time.Millisecond, 2*time.Millisecond)
		var clients []*batchingClient
		for _, id := range []string{c.Leader(), c.Followers()[0], c.AddMirror()} {
			clients = append(clients, newBatchingClient(t, c, id, nil))
		}
		c.Lag(c.Mirrors()[0], 20*time.Millisecond)
		sum := 0
		for _, writer := range clients {
			for _, reader := range clients {
				sum++
				together(t, 10, func(_ int, path tree.Path) error {
					_, err := writer.Transact(t.Context(), Transaction{Then: []Op{Add(path, 1)}})
					if err != nil {
						return err
					}
					item, err := reader.Get(t.Context(), path, Linearizable())
					if string(item.Value) != strconv.Itoa(sum) {
						return fmt.Errorf("%s read %s after %s wrote %d; error %v", reader.bases, item.Value, writer.bases, sum, err)
					}
					return err
				})
			}
		}
		for _, nodes := range clients {
			if nodes.batchCount.Load() == 0 {
				t.Errorf("%s got no batch", nodes.bases)
			}
		}
	})
}

func TestBatchedWriteIsAppliedOnceWhateverHappensToTheBatch(t *testing.T) {
	reply := func(status int, body string) *http.Response {
		return &http.Response{StatusCode: status, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(body))}
	}
	refuse := func(status int, body string) func(http.Handler, *http.Request) (*http.Response, error) {
		return func(http.Handler, *http.Request) (*http.Response, error) { return reply(status, body), nil }
	}
	change := func(change func(body string) (*http.Response, error)) func(http.Handler, *http.Request) (*http.Response, error) {
		return func(node http.Handler, r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			node.ServeHTTP(w, r)
			return change(w.Body.String())
		}
	}
	for name, onBatch := range map[string]func(http.Handler, *http.Request) (*http.Response, error){
		"an older node":       refuse(404, `{"code":"invalid","status":404,"detail":"no such resource"}`),
		"a full node":         refuse(429, `{"code":"busy","status":429}`),
		"a strict proxy":      refuse(403, "Forbidden"),
		"a redirect":          refuse(302, ""),
		"a catch-all page":    refuse(200, "<html>\n"),
		"a lost response":     change(func(string) (*http.Response, error) { return nil, io.ErrUnexpectedEOF }),
		"a gateway's timeout": change(func(string) (*http.Response, error) { return reply(504, "timeout"), nil }),
		"half a response":     change(func(body string) (*http.Response, error) { return reply(200, body[:len(body)/2]), nil }),
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				const callers = 10
				nodes, ctx := newBatchingClient(t, c, "a", onBatch), t.Context()
				round := func(sum string) (batches int32) {
					before := nodes.batchCount.Load()
					together(t, callers, func(i int, path tree.Path) error {
						_, err := nodes.Transact(ctx, Transaction{Then: []Op{Add(path, 1)}})
						return err
					})
					together(t, callers, func(i int, path tree.Path) error {
						item, err := nodes.Get(ctx, path)
						if string(item.Value) != sum {
							return fmt.Errorf("read %s, want %s; error %v", item.Value, sum, err)
						}
						return err
					})
					return nodes.batchCount.Load() - before
				}
				first, second := round("1"), round("2")
				time.Sleep(unbatchedPeriod)
				third := round("3")
				if first == 0 || second > 0 || third == 0 {
					t.Errorf("%d, %d and %d batches; want none only right after the failure", first, second, third)
				}
			})
		})
	}
}

func TestCallInABatchKeepsItsOwnCancellationAndTimeout(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		nodes, began := newBatchingClient(t, c, id, nil), time.Now()
		c.Partition(id)
		time.AfterFunc(5*time.Second, c.Heal)
		endsAt := func(d time.Duration, err, want error) error {
			if time.Since(began).Round(time.Second) != d {
				return fmt.Errorf("ended after %v, want %v", time.Since(began), d)
			}
			return expectError(err, want)
		}
		// The first call of a kind goes alone.
		go nodes.Put(t.Context(), tree.Path{"first"}, 1)
		synctest.Wait()
		together(t, 20, func(i int, path tree.Path) error {
			switch i % 5 {
			case 0:
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Second, cancel)
				_, err := nodes.Put(ctx, path, 1)
				return errors.Join(endsAt(time.Second, err, context.Canceled), expectError(err, ErrOutcomeUnknown))
			case 1:
				_, err := nodes.Put(t.Context(), path, 1)
				return err
			case 2:
				_, err := nodes.Get(t.Context(), path)
				return endsAt(0, err, ErrNotFound)
			case 3:
				_, err := nodes.WithTimeout(2*time.Second).Get(t.Context(), path, Linearizable())
				_, responded := errors.AsType[*api.Problem](err)
				if !responded {
					return fmt.Errorf("got %v, want the node's own timeout", err)
				}
				return endsAt(2*time.Second, err, err)
			}
			_, err := nodes.Get(t.Context(), path, Linearizable())
			return expectError(err, ErrNotFound)
		})
		if nodes.singleCount.Load() > 10 {
			t.Errorf("%d calls went alone", nodes.singleCount.Load())
		}
	})
}

func TestBatchEndsWithItsLastCaller(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		var open atomic.Int32
		nodes := newBatchingClient(t, c, "a", func(_ http.Handler, r *http.Request) (*http.Response, error) {
			open.Add(1)
			defer open.Add(-1)
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		together(t, 10, func(i int, path tree.Path) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*time.Second/2)
			defer cancel()
			_, _ = nodes.Get(ctx, path)
			return nil
		})
		time.Sleep(time.Millisecond)
		if nodes.batchCount.Load() == 0 || open.Load() > 0 {
			t.Errorf("%d of %d batches are still open", open.Load(), nodes.batchCount.Load())
		}
	})
}

func TestCallsThatABatchWouldChangeGoAlone(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes, ctx := newBatchingClient(t, c, "a", nil), t.Context()
		large := strings.Repeat("x", api.MaxBatchedReadBytes)
		together(t, 10, func(i int, path tree.Path) error {
			revision, err := nodes.Put(ctx, path, large)
			_, keyed := nodes.Put(ctx, tree.Path{"keyed"}, 1, IdempotencyKey(fmt.Sprint("é", i)))
			_, invalid := nodes.Put(ctx, path, json.RawMessage("\"\xff\""))
			_, awaited := nodes.Get(ctx, path, AtRevision(revision))
			return errors.Join(err, keyed, expectError(invalid, ErrInvalid), awaited)
		})
		if nodes.batchCount.Load() > 0 {
			t.Errorf("%d batches", nodes.batchCount.Load())
		}
		for round := range 2 {
			before := nodes.batchCount.Load()
			together(t, 10, func(_ int, path tree.Path) error {
				item, err := nodes.Get(ctx, path)
				if len(item.Value) != len(large)+2 {
					return fmt.Errorf("read %d bytes, error %v", len(item.Value), err)
				}
				return err
			})
			if batched := nodes.batchCount.Load() > before; batched != (round == 0) {
				t.Errorf("round %d of large reads: batched is %t", round, batched)
			}
		}
	})
}

func TestOnlyAPlainTransportGetsBatches(t *testing.T) {
	for transport, want := range map[http.RoundTripper]bool{nil: true, new(http.Transport): true, new(reloadingPool): false} {
		c, err := New(Config{Addresses: []string{"a:1"}, Transport: transport})
		if err != nil || (c.batches != nil) != want {
			t.Errorf("transport %T: batches %v, error %v", transport, c.batches, err)
		}
	}
}

// A wrapper of the ResponseWriter that lacks Flush and Unwrap holds all results back until the last one.
func TestLocalReadsNeedNoQuorumBehindBufferingMiddleware(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		nodes := newBatchingClient(t, c, id, func(node http.Handler, r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			node.ServeHTTP(w, r)
			return w.Result(), nil
		})
		c.Partition(id)
		together(t, 20, func(i int, path tree.Path) error {
			if i%2 == 0 {
				_, _ = nodes.Get(t.Context(), path, Linearizable())
				return nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := nodes.Get(ctx, path)
			return expectError(err, ErrNotFound)
		})
		if nodes.batchCount.Load() == 0 {
			t.Error("no call was in a batch")
		}
	})
}

func TestCancelledCallDoesNotWaitForTheEndOfItsBatch(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes := newBatchingClient(t, c, "a", func(node http.Handler, r *http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			node.ServeHTTP(w, r)
			return fakehttp.Handler(func(stalled http.ResponseWriter, _ *http.Request) {
				_, _ = stalled.Write(w.Body.Bytes())
				<-r.Context().Done()
			}).RoundTrip(r)
		})
		began := time.Now()
		together(t, 10, func(i int, path tree.Path) error {
			limit := time.Duration(i+1) * time.Second / 2
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			_, _ = nodes.Get(ctx, path)
			if time.Since(began) > limit {
				return fmt.Errorf("returned after %v, with a deadline of %v", time.Since(began), limit)
			}
			return nil
		})
		if nodes.batchCount.Load() == 0 {
			t.Error("no call was in a batch")
		}
	})
}

func TestCallsGoAloneWhileOtherWorkFillsTheRunQueue(t *testing.T) {
	for _, test := range []struct {
		callers int
		wait    time.Duration
		shared  bool
	}{{3, 5 * time.Millisecond, true}, {3, 80 * time.Millisecond, false}, {1000, 80 * time.Millisecond, true}} {
		synctest.Test(t, func(t *testing.T) {
			b, key := newBatcher(), laneKey{base: "a", token: "secret"}
			l, _ := b.enter(key)
			l.callers = test.callers
			b.countWaking(l, 1) // a caller that is slow to get a CPU
			time.AfterFunc(test.wait, func() { b.countWaking(l, -1) })
			b.join(key, l, []byte("{}"))
			_, shared := b.enter(key)
			time.Sleep(time.Second)
			_, sharedLater := b.enter(key)
			if shared != test.shared || !sharedLater {
				t.Errorf("%+v: shared is %t, and %t after a second", test, shared, sharedLater)
			}
		})
	}
}
