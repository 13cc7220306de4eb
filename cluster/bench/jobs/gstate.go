package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

var queuePath = tree.Path{"queues", "bench"}

// members is a gstate cluster whose workers call Queue.Take and Task.Ack.
type members struct {
	dir    string
	nodes  []*cluster.Node
	queues []*recipe.Queue
}

func openTake(ctx context.Context, _ plan) (system, error) { return openMembers(ctx) }

func openMembers(ctx context.Context) (*members, error) {
	peers, err := freePeers()
	if err != nil {
		return nil, err
	}
	m := new(members)
	if m.dir, err = os.MkdirTemp("", "gstate-jobs"); err != nil {
		return nil, err
	}
	for _, peer := range peers {
		cfg := cluster.Config{ID: peer.ID, Peers: peers, Dir: filepath.Join(m.dir, peer.ID), Logger: hclog.NewNullLogger()}
		node, err := cluster.Open(ctx, cfg)
		if err != nil {
			return nil, errors.Join(err, m.close())
		}
		m.nodes = append(m.nodes, node)
	}
	for _, node := range m.nodes {
		queue, err := recipe.NewQueue(node, queuePath, recipe.QueueConfig{})
		if err := errors.Join(err, node.WaitReady(ctx)); err != nil {
			return nil, errors.Join(err, m.close())
		}
		m.queues = append(m.queues, queue)
	}
	return m, nil
}

// freePeers returns the initial members, on loopback ports that are free now.
func freePeers() (peers []cluster.Peer, err error) {
	for i := range instances {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		peers = append(peers, cluster.Peer{ID: fmt.Sprint("n", i), Address: listener.Addr().String()})
	}
	return peers, nil
}

// together runs n calls of do concurrently, and returns the first error.
func together(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			if err := do(ctx, i); err != nil {
				stop(err)
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}

func (m *members) fill(ctx context.Context, count int) error {
	const producers = 256
	return together(ctx, producers, func(ctx context.Context, i int) (err error) {
		for number := i; number < count && err == nil; number += producers {
			err = m.put(ctx, i%instances, job{number})
		}
		return err
	})
}

func (m *members) put(ctx context.Context, instance int, j job) error {
	_, err := m.queues[instance].Put(ctx, j)
	return err
}

func (m *members) work(ctx context.Context, instance, workers int, start func(job)) error {
	return together(ctx, workers, func(ctx context.Context, _ int) error {
		for {
			task, err := m.queues[instance].Take(ctx)
			if err != nil {
				return err
			}
			var j job
			if err := task.Decode(&j); err != nil {
				return err
			}
			start(j)
			if err := task.Ack(ctx); err != nil {
				return err
			}
		}
	})
}

// typed is a gstate cluster whose workers are those of Jobs.Work.
type typed struct{ *members }

func openWork(ctx context.Context, _ plan) (system, error) {
	m, err := openMembers(ctx)
	return typed{m}, err
}

func (m typed) work(ctx context.Context, instance, workers int, start func(job)) error {
	jobs, err := recipe.NewJobs[job](m.nodes[instance], queuePath, recipe.QueueConfig{})
	if err != nil {
		return err
	}
	return jobs.Work(ctx, workers, func(_ context.Context, j *recipe.Job[job]) error {
		start(j.Value)
		return nil
	})
}

func (m *members) unfinished(ctx context.Context) (int, error) {
	now, err := m.nodes[0].Read(ctx)
	if err != nil {
		return 0, err
	}
	queue, _ := now.Get(queuePath)
	left := 0
	for _, state := range []string{"tasks", "delayed", "dead"} {
		tasks, _ := queue.Child(state)
		left += tasks.Len()
	}
	return left, nil
}

func (m *members) close() (err error) {
	for _, node := range m.nodes {
		err = errors.Join(err, node.Close())
	}
	return errors.Join(err, os.RemoveAll(m.dir))
}
