package table

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
	"example.com/gstate/jepsen-like/internal/run/wait"
	"example.com/gstate/transport/certs"
)

const (
	// calm is how long the instances work without load, before and after it.
	calm = 3 * time.Second
	// numbersPerInstance separates the instances' operation numbers.
	numbersPerInstance = 100_000_000
	// dumpAttempts bounds the search for a revision at which all instances are read. The renewals of locks continue meanwhile.
	dumpAttempts = 20
	mirrorID     = "m1"
)

// Run runs a row with a load that lasts for d. program is the binary of InstanceDir, and dir a new directory for the
// history, data and logs. An error means that the harness failed or ctx is done. No process outlives the call.
func (r Row) Run(ctx context.Context, program, dir string, d time.Duration) (Result, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return Result{}, err
	}
	ids := []string{"a", "b", "c"}
	if r.secure {
		ids = append(ids, mirrorID)
	}
	addresses, _, err := network.Open(network.Plain, ids, 0)
	if err != nil {
		return Result{}, err
	}
	defer addresses.Close()
	configs, err := r.configure(dir, ids, addresses)
	if err != nil {
		return Result{}, err
	}
	var instances []*instance
	for _, config := range configs {
		in, err := startInstance(ctx, program, filepath.Join(dir, config.ID+".log"), config)
		if err != nil {
			return Result{}, err
		}
		defer in.close()
		instances = append(instances, in)
	}
	if err := rank(ctx, instances); err != nil {
		return Result{}, fmt.Errorf("before the load: %w", err)
	}
	o, err := r.overload(ctx, instances, d)
	if err != nil {
		return Result{}, err
	}
	wait.For(ctx, calm)
	o.finals, o.unfinished = finish(slices.DeleteFunc(slices.Clone(instances), func(in *instance) bool { return in.removed > 0 }))
	if ctx.Err() != nil {
		return Result{}, context.Cause(ctx)
	}
	var files []string
	for _, in := range instances {
		in.close()
		files = append(files, in.History)
	}
	events, origin, err := mergeHistories(files)
	if err != nil {
		return Result{}, err
	}
	o.events, o.from, o.to = events, o.from-origin, o.to-origin
	o.outageFrom -= origin
	return r.judge(o), saveHistory(filepath.Join(dir, "history.jsonl"), events)
}

// configure returns the configuration of each instance, and issues its certificate if the row needs one.
func (r Row) configure(dir string, ids []string, addresses network.Network) (configs []protocol.Config, err error) {
	members := map[string]string{}
	for i, id := range ids {
		name := certs.Mirror(id)
		if id != mirrorID {
			name, members[id] = certs.Member(id), addresses.Place(id).Listen
		}
		config := protocol.Config{
			ID: id, Members: members, Dir: filepath.Join(dir, id), History: filepath.Join(dir, id+".jsonl"),
			FirstNumber: int64(i+1) * numbersPerInstance, Control: runqueue.ControlOf(dir, id), LiveHeap: r.liveHeap,
		}
		if r.handler.Cost > 0 {
			config.Requests, config.Handler = addresses.Place(id).HTTP, r.handler
		}
		if r.secure {
			config.Probes = addresses.Place(id).HTTP
			if config.Certificates, err = issue(filepath.Join(dir, "certs"), name, config.Probes); err != nil {
				return nil, err
			}
		}
		configs = append(configs, config)
	}
	return configs, nil
}

// issue returns a new certificate directory for a node that serves HTTPS at address.
func issue(storeDir string, name certs.Name, address string) (dir string, err error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	store, err := certs.OpenStore(storeDir)
	if err != nil {
		return "", err
	}
	return store.Issue(certs.Request{Name: name, Hosts: []string{host}})
}

// rank waits until the instances work, and moves the leader to the front.
func rank(ctx context.Context, instances []*instance) error {
	if _, err := receiveAll(instances); err != nil {
		return err
	}
	wait.For(ctx, calm)
	replies, err := ask(instances, protocol.Status)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(instances, func(in *instance) bool { return in.ID == replies[0].Leader })
	if at < 0 {
		return errors.New("the cluster has no leader")
	}
	instances[0], instances[at] = instances[at], instances[0]
	return nil
}

// observation is what a run has observed. Its times are on the clock of its events.
type observation struct {
	// from and to delimit the load.
	from, to time.Duration
	// queue is the longest wait in a run queue that an instance measured.
	queue time.Duration
	// survivors are the instances that were neither killed nor frozen.
	survivors []string
	// resuming are the survivors whose outage counts, from the time outageFrom.
	resuming   []string
	outageFrom time.Duration
	probes     []probe
	// responses has an element for each survivor that was sent HTTP requests.
	responses []responses
	events    []history.Event
	// finals are the survivors' last replies. If unfinished is set, it says why there are none.
	finals     []protocol.Reply
	unfinished error
}

// overload applies the row's load and disturbance for d.
func (r Row) overload(ctx context.Context, instances []*instance, d time.Duration) (o observation, err error) {
	o.from = runqueue.Now()
	for rank, in := range instances {
		if r.loaded(rank) {
			err = errors.Join(err, in.Control.Start(r.load))
		}
	}
	loading, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var clients sync.WaitGroup
	probes, problems := make([][]probe, len(instances)), make([]error, len(instances))
	if r.secure {
		for i, in := range instances {
			clients.Go(func() { probes[i], problems[i] = runProbes(loading, in) })
		}
	}
	received := make([]responses, len(instances))
	if r.handler.Cost > 0 {
		for i, in := range instances {
			clients.Go(func() { received[i] = sendRequests(loading, in.Requests, r.handler.Cost) })
		}
	}
	if r.disturb != nil {
		err = errors.Join(err, r.disturb(loading, instances))
	}
	<-loading.Done()
	o.to = runqueue.Now()
	o.outageFrom = max(o.from, instances[0].removed)
	var idle []string
	for rank, in := range instances {
		err = errors.Join(err, in.Control.Stop())
		o.queue = max(o.queue, in.Control.Wait())
		if in.removed > 0 {
			continue
		}
		o.survivors = append(o.survivors, in.ID)
		if !r.loaded(rank) {
			idle = append(idle, in.ID)
		} else if in.Control.Wait() == 0 && ctx.Err() == nil {
			err = errors.Join(err, fmt.Errorf("instance %s did not report a full run queue; see its log", in.ID))
		}
	}
	o.resuming = idle
	if len(idle) == 0 {
		o.resuming = o.survivors
	}
	clients.Wait()
	for i, in := range instances {
		if in.Requests != "" && in.removed == 0 {
			o.responses = append(o.responses, received[i])
		}
	}
	o.probes = slices.Concat(probes...)
	return o, errors.Join(err, errors.Join(problems...), context.Cause(ctx))
}

// finish ends the instances' operations, and returns their final states, at one revision if possible.
func finish(instances []*instance) (replies []protocol.Reply, err error) {
	for range dumpAttempts {
		replies, err = ask(instances, protocol.Finish)
		if !slices.ContainsFunc(replies, func(r protocol.Reply) bool { return r.Dump.Revision != replies[0].Dump.Revision }) {
			break
		}
	}
	return replies, err
}
