package main

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// overwrittenShare is the inverse of the share of the records that change between two deploys.
const overwrittenShare = 5

// shutdownTimeout is that of gstate run.
const shutdownTimeout = 8 * time.Second

// cleanRestart measures graceful restarts, as in a deploy. The first follows the creation of the records, so the length
// of its log depends on when the system took its last snapshot. The others restart the same member after a known load.
func cleanRestart(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	if !system.Forwards(f.system) { // its followers serve no linearizable reads
		return nil, nil
	}
	leader, followers, err := f.roles(ctx)
	if err != nil {
		return nil, err
	}
	for _, step := range []struct {
		name, method    string
		records, member int
	}{
		{"after the fill", "Fill", o.Items, followers[0]},
		{"after overwrites", "Overwrite", o.Items / overwrittenShare, followers[0]},
		{"after no writes", "Overwrite", 0, followers[0]},
		{"of the leader", "Overwrite", 0, leader},
	} {
		if err := f.call(ctx, leader, step.method, Fill{To: step.records, Clients: fillers}, new(struct{})); err != nil {
			return nil, err
		}
		stop, start, err := f.restartCleanly(ctx, step.member, keyOf(o.Items-1))
		if err != nil {
			return nil, fmt.Errorf("restart %s: %w", step.name, err)
		}
		name := "clean restart " + step.name
		all = append(all, timeFigure(name, stop+start), timeFigure(name+", stop", stop), timeFigure(name+", start", start))
	}
	return all, nil
}

// restartCleanly returns the time until a member's process has ended, and from then until a new one has served a linearizable read of key.
func (f *fleet) restartCleanly(ctx context.Context, number int, key string) (stop, start time.Duration, err error) {
	for member := range nodes { // no member is still applying the load
		if err := f.call(ctx, member, "AwaitRead", key, new(struct{})); err != nil {
			return 0, 0, err
		}
	}
	began := time.Now()
	if err := f.call(ctx, number, "Shutdown", struct{}{}, new(struct{})); err != nil {
		return 0, 0, err
	}
	if err := f.kill(number); err != nil {
		return 0, 0, err
	}
	stopped := time.Now()
	if err := f.start(ctx, number); err != nil {
		return 0, 0, err
	}
	err = f.call(ctx, number, "AwaitRead", key, new(struct{}))
	return stopped.Sub(began), time.Since(stopped), err
}

// Overwrite changes every field of the records that Fill has written.
func (w *Worker) Overwrite(fill Fill, _ *struct{}) error {
	return fill.each(func(ctx context.Context, number int) error {
		return system.WriteRecord(ctx, w.member, keyOf(number), number+1)
	})
}

// Shutdown stops the node as its system recommends for a deploy.
func (w *Worker) Shutdown(struct{}, *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if member, ok := w.member.(interface{ Shutdown(context.Context) error }); ok {
		return member.Shutdown(ctx)
	}
	return w.member.Close()
}

// AwaitRead blocks until a linearizable read succeeds, and fails if that read does not find the key.
func (w *Worker) AwaitRead(key string, _ *struct{}) error {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	// etcd drops a read that precedes its contact with the leader, and repeats it only after 500 ms.
	if member, ok := w.member.(interface{ AwaitLeader(context.Context) }); ok {
		member.AwaitLeader(ctx)
	}
	for {
		value, err := w.member.Read(ctx, key)
		if err == nil && value == "" {
			return fmt.Errorf("key %q is missing", key)
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}
