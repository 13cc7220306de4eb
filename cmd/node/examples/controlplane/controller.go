package main

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

const (
	resync = time.Minute
	// callTimeout bounds a call's work, and statusTimeout the write that records its result.
	callTimeout   = 5 * time.Second
	statusTimeout = 5 * time.Second
)

// dns is the world outside the cluster.
type dns interface {
	// point makes host resolve to an agent, or removes its record if agent is empty. It is idempotent.
	point(ctx context.Context, host, agent string) error
}

// controller places each app on an agent, and points its host name there.
type controller struct {
	store
	dns dns
}

// run reconciles this instance's share of the apps until ctx is canceled.
func (c controller) run(ctx context.Context, instance string) error {
	partitions := recipe.PartitionsConfig{Count: 8, TTL: 5 * time.Second, Grace: 3 * time.Second}
	cfg := recipe.ReconcilerConfig{Resync: resync, Timeout: callTimeout, Partitions: partitions}
	reconciler, err := recipe.NewReconciler(c.node, tree.Path{"controllers", "apps"}, c.apps, cfg)
	if err != nil {
		return err
	}
	return reconciler.Run(ctx, instance, c.reconcile)
}

func (c controller) reconcile(ctx context.Context, r *recipe.Reconciliation[app]) error {
	if !r.Exists {
		return nil // the finalizer has cleaned up
	}
	if r.Value.Deleting {
		return c.finalize(ctx, r)
	}
	agent, err := c.place(r)
	if err != nil {
		return err
	}
	now := status{Observed: r.Value.Generation, Agent: agent}
	failure := c.dns.point(ctx, r.Value.Spec.Host, agent)
	if failure != nil {
		now.Problem = failure.Error()
	} else if agent == "" {
		now.Problem = "no agent is registered"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), statusTimeout) // also records that the call timed out
	defer cancel()
	_, err = r.Update(ctx, func(a app) (app, error) {
		a.Status = now
		return a, nil
	})
	return errors.Join(failure, err)
}

// place returns the agent for an app, or "" if there is none. An app stays on its agent until that vanishes.
func (c controller) place(r *recipe.Reconciliation[app]) (string, error) {
	var agents []string
	for agent, err := range c.agents.All() {
		if err != nil {
			return "", err
		}
		agents = append(agents, agent.Key)
	}
	if len(agents) == 0 {
		r.DependOn(c.agents.Path())
		return "", nil
	}
	agent := r.Value.Status.Agent
	if !slices.Contains(agents, agent) {
		agent = agents[crc32.ChecksumIEEE([]byte(r.Key))%uint32(len(agents))]
	}
	r.DependOn(c.agents.Ref(agent).Path())
	return agent, nil
}

// finalize withdraws the host name, and only then frees it and deletes the app. After a failure or a crash
// the app is still marked, so finalize runs again.
func (c controller) finalize(ctx context.Context, r *recipe.Reconciliation[app]) error {
	if err := c.dns.point(ctx, r.Value.Spec.Host, ""); err != nil {
		return err
	}
	claim := c.hosts.Ref(r.Value.Spec.Host).Path()
	// Transact protects a new app of the same name. The condition on the mark protects one that a restore has unmarked.
	marked := cluster.Equals(r.Path().Child("deleting"), true)
	_, err := r.Transact(ctx, func(tx *cluster.Tx) error {
		return tx.Do(cluster.Delete(r.Path()).If(marked), cluster.Delete(claim).If(cluster.Equals(claim, r.Key)))
	})
	return err
}
