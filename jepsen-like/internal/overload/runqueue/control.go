package runqueue

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"
)

// Variable is the environment variable that holds a process's Control.
const Variable = "HARNESS_RUN_QUEUE"

// pollPeriod is how often a process reads its Control. It polls because a timer is punctual despite the queue,
// while a message or a signal waits for the whole of it.
const pollPeriod = 50 * time.Millisecond

// Control is the path of the file that holds the Load of one node. Without the file, there is no load.
type Control string

// ControlOf returns the Control of a node in the directory of a run.
func ControlOf(dir, id string) Control { return Control(filepath.Join(dir, id+".load")) }

// waitFile is where the process reports the length of its queue.
func (c Control) waitFile() string { return string(c) + ".wait" }

// Start applies a load to the node, and to its later processes, until Stop.
func (c Control) Start(load Load) error {
	text, err := json.Marshal(load)
	if err != nil {
		return err
	}
	return errors.Join(removeIfExists(c.waitFile()), os.WriteFile(string(c), text, 0o644))
}

// Stop ends the load, if there is one.
func (c Control) Stop() error { return removeIfExists(string(c)) }

// Wait returns how long a goroutine waited in the queue after the last Start, or 0 if no process has reported that.
func (c Control) Wait() time.Duration {
	text, _ := os.ReadFile(c.waitFile())
	wait, _ := time.ParseDuration(string(text))
	return wait
}

// Follow applies the loads of c to this process until ctx is done. It sets GOMAXPROCS to Processors.
func (c Control) Follow(ctx context.Context) {
	runtime.GOMAXPROCS(Processors)
	for ctx.Err() == nil {
		if load, ok := c.read(); ok && load != (Load{}) {
			c.apply(ctx, load)
		} else {
			time.Sleep(pollPeriod)
		}
	}
}

// apply runs load until c changes or ctx is done.
func (c Control) apply(ctx context.Context, load Load) {
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		load.run(ctx, func(wait time.Duration) {
			_ = os.WriteFile(c.waitFile(), []byte(wait.String()), 0o644) // the harness notices a missing report
		})
	})
	for ctx.Err() == nil {
		time.Sleep(pollPeriod)
		if next, ok := c.read(); ok && next != load {
			break
		}
	}
	stop()
	running.Wait()
}

// read returns the current load. It returns false while the file is incomplete or the process has no descriptor for it.
func (c Control) read() (load Load, ok bool) {
	text, err := os.ReadFile(string(c))
	if err != nil {
		return Load{}, errors.Is(err, fs.ErrNotExist)
	}
	err = json.Unmarshal(text, &load)
	return load, err == nil
}

func removeIfExists(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
