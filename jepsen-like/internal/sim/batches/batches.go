package batches

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/jepsen-like/internal/check/cycles"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	clientTimeout = 3 * time.Second
	// clientLifetime is how long new calls share one client. A client sends no batch to a node for 10 s
	// after one has failed there, so a single client would lose only a few batches in a run.
	clientLifetime = 300 * time.Millisecond
	// maxBurst is the largest number of calls that one step begins at the same instant.
	maxBurst = 12
	// hotLists lists are in use at a time. One is replaced after every callsOfList calls, so that reads stay small.
	hotLists, callsOfList = 4, 30
	// guardedTTL marks the writes of which one authorization in refuseEvery fails. It outlasts every run.
	guardedTTL, refuseEvery = 1000 * time.Hour, 4
	// permissionsClient is like diceClient, for those failures.
	permissionsClient = diceClient - 1
)

// Workload is the workload in which all callers share one Go client.
type Workload struct {
	network network
	config  client.Config

	mu      sync.Mutex
	shared  *client.Client
	created time.Duration
	// calls is the last number that a call has taken.
	calls   int
	history []cycles.Transaction
	// revisions has, by the call's number, the revision at which the write of its own item was acknowledged.
	revisions map[int]uint64
}

// Equip implements world.Equipped.
func (w *Workload) Equip(f *world.Fleet, _ http.RoundTripper) ([]nemesis.Nemesis, error) {
	w.config = client.Config{Timeout: clientTimeout, Transport: w.network.transport(f)}
	for _, id := range f.NodeIDs() {
		w.config.Addresses = append(w.config.Addresses, f.Addresses()[id])
	}
	f.Authorize = map[string]func(*http.Request) (web.Rights, error){}
	for _, id := range f.NodeIDs()[1:] { // a function that is not a policy makes each write wait for a read
		f.Authorize[id] = refuseAtRandom(f.NewClient(permissionsClient).Fork())
	}
	w.revisions = map[int]uint64{}
	return nil, f.StoreFor(world.DiskFaults(f))
}

// refuseAtRandom returns a function for web.Config.Authorize that sometimes refuses a guarded write.
func refuseAtRandom(dice *world.Client) func(*http.Request) (web.Rights, error) {
	return func(r *http.Request) (web.Rights, error) {
		refused := r.URL.Query().Get("ttl") == guardedTTL.String() && dice.Random.IntN(refuseEvery) == 0
		return func(web.Right, tree.Path) bool { return !refused }, nil
	}
}

// Step implements world.Workload. It ignores the node, because the client chooses one.
func (w *Workload) Step(c *world.Client, _ world.Node) {
	var burst sync.WaitGroup
	for range 1 + c.Random.IntN(maxBurst) {
		k, err := w.newCall(c.Fork())
		if err != nil {
			c.Find("the client's configuration was rejected: %v", err)
			break
		}
		calls := []func(context.Context){k.insert, k.insertGuarded, k.insertMalformed, k.add, k.appendTwice, k.extend, func(ctx context.Context) { k.read(ctx) }}
		run := calls[c.Pick("call", len(calls))]
		ctx, cancel := c.Timeout()
		burst.Go(func() {
			defer cancel()
			run(ctx)
		})
	}
	burst.Wait()
}

// call is one operation of a caller.
type call struct {
	*Workload
	caller *world.Client
	client *client.Client
	// number is unique. It is the element that the call appends, and its process in the history.
	number int
	// list is the key of a hot list.
	list string
}

func (w *Workload) newCall(c *world.Client) (_ call, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shared == nil || c.Clock()-w.created > clientLifetime {
		config := w.config
		first := c.Random.IntN(len(config.Addresses))
		config.Addresses = slices.Concat(config.Addresses[first:], config.Addresses[:first])
		w.shared, err = client.New(config)
		w.created = c.Clock()
	}
	w.calls++
	return call{w, c, w.shared, w.calls, listKey(w.calls/callsOfList + c.Pick("list", hotLists))}, err
}

func listKey(i int) string        { return fmt.Sprint("list", i) }
func ownKey(number int) string    { return fmt.Sprint("own", number) }
func pathOf(key string) tree.Path { return tree.Path{"batches", key} }

// insert creates the call's own item. Applied twice, it would be rejected although it has succeeded.
func (k call) insert(ctx context.Context) {
	k.writeOwn(nil, func() (uint64, error) { return k.client.Insert(ctx, pathOf(ownKey(k.number)), 1) })
}

// insertGuarded is like insert, but one attempt may be permitted and another refused.
func (k call) insertGuarded(ctx context.Context) {
	k.writeOwn(client.ErrForbidden, func() (uint64, error) {
		return k.client.Insert(ctx, pathOf(ownKey(k.number)), 1, client.TTL(guardedTTL))
	})
}

// insertMalformed makes a write that every attempt refuses, and that must not affect the others of its batch.
func (k call) insertMalformed(ctx context.Context) {
	k.writeOwn(client.ErrInvalid, func() (uint64, error) { return k.client.Insert(ctx, pathOf(ownKey(k.number)), json.RawMessage("1}")) })
}

// add increments the call's own item.
func (k call) add(ctx context.Context) {
	k.writeOwn(nil, func() (uint64, error) {
		result, err := k.client.Transact(ctx, client.Transaction{Then: []client.Op{client.Add(pathOf(ownKey(k.number)), 1)}})
		return result.Revision, err
	})
}

func (k call) writeOwn(rejection error, write func() (uint64, error)) {
	began := k.caller.Now()
	revision, err := write()
	k.record(began, err, rejection, cycles.Append(ownKey(k.number), k.number))
	if err == nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.revisions[k.number] = revision
	}
}

// appendTwice appends to two lists in one transaction.
func (k call) appendTwice(ctx context.Context) {
	began, other := k.caller.Now(), listKey(k.number/callsOfList+hotLists)
	_, err := k.client.Transact(ctx, client.Transaction{Then: []client.Op{
		client.Append(pathOf(k.list), k.number), client.Append(pathOf(other), k.number),
	}})
	k.record(began, err, nil, cycles.Append(k.list, k.number), cycles.Append(other, k.number))
}

// extend reads a list, and appends to it with a conditional write or transaction.
func (k call) extend(ctx context.Context) {
	list, modified := k.read(ctx)
	if len(list) == 0 {
		return
	}
	began, path := k.caller.Now(), pathOf(k.list)
	var err error
	if k.caller.Pick("condition", 2) == 0 {
		_, err = k.client.Put(ctx, path, append(slices.Clone(list), k.number), client.IfUnmodified(modified))
	} else {
		_, err = k.client.Transact(ctx, client.Transaction{
			If: []client.Condition{client.Unmodified(path, modified)}, Then: []client.Op{client.Append(path, k.number)},
		})
	}
	k.record(began, err, client.ErrConflict, cycles.Read(k.list, list...), cycles.Append(k.list, k.number))
}

// read makes a linearizable read of a list. The list is empty if it is missing or the read fails.
func (k call) read(ctx context.Context) (list []int, modified uint64) {
	began := k.caller.Now()
	item, err := k.client.Get(ctx, pathOf(k.list), client.Linearizable())
	switch {
	case err == nil:
		err = json.Unmarshal(item.Value, &list)
	case errors.Is(err, client.ErrNotFound):
		err = nil
	}
	k.record(began, err, nil, cycles.Read(k.list, list...))
	return list, item.Modified
}

// faultErrors are the errors that a fault can explain, apart from an unknown outcome.
var faultErrors = []error{
	client.ErrNotSent, client.ErrResponseLost, client.ErrBusy, client.ErrNoLeader, client.ErrClosed,
	client.ErrNotReady, client.ErrTimeout, context.DeadlineExceeded,
}

// record adds a request that has just ended with err to the history. rejection, if not nil, is an error that it may get without a fault.
func (k call) record(began int64, err, rejection error, ops ...cycles.Op) {
	tx := cycles.Transaction{Process: k.number, Call: began, Return: k.caller.Now(), Ops: ops}
	is := func(target error) bool { return errors.Is(err, target) }
	switch {
	case err == nil:
	case is(client.ErrOutcomeUnknown):
		tx.Outcome = cycles.Unknown
	default:
		tx.Outcome = cycles.Failed
		if !is(rejection) && !slices.ContainsFunc(faultErrors, is) {
			k.caller.Find("the call %v failed unexpectedly: %v", ops, err)
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.history = append(k.history, tx)
}

// ReadBack implements world.Workload. It reads through the Go API, which no fault of the client can affect.
func (w *Workload) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	tx := cycles.Transaction{Call: c.Now()}
	state, err := n.Read(ctx)
	if err != nil {
		c.Find("node %s serves no read after the faults were healed: %v", c.Home, err)
		return
	}
	tx.Return = c.Now()
	for i := range w.calls/callsOfList + hotLists + 1 {
		item, _ := state.Get(pathOf(listKey(i)))
		tx.Ops = append(tx.Ops, cycles.Read(listKey(i), world.Elements(item.Value())...))
	}
	for number := 1; number <= w.calls; number++ {
		item, _ := state.Get(pathOf(ownKey(number)))
		tx.Ops = append(tx.Ops, cycles.Read(ownKey(number), slices.Repeat([]int{number}, int(item.Value().Int()))...))
		revision, acknowledged := w.revisions[number]
		if acknowledged && item.Created() != revision {
			c.Find("call %d was acknowledged at revision %d, but on %s its item was created at revision %d", number, revision, c.Home, item.Created())
		}
	}
	w.history = append(w.history, tx)
}

// Check implements world.Workload.
func (w *Workload) Check() (findings []string, done int) {
	for _, anomaly := range cycles.Check(w.history) {
		findings = append(findings, anomaly.String())
	}
	for _, tx := range w.history {
		if tx.Outcome == cycles.OK {
			done++
		}
	}
	return findings, done
}

// Coverage implements world.Covered. Without a lost batch of writes, the run has not tested their repetition.
func (w *Workload) Coverage() (summary string, enough bool) {
	lost := w.network.lost.Load()
	return fmt.Sprintf("%d batches of writes were sent, and the responses to %d were lost; %d refusals were made final",
		w.network.sent.Load(), lost, w.network.final.Load()), lost > 0
}
