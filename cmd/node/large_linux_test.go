package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var largeRecords = flag.Int("large-records", 1_000_000, "the number of records in TestLargeStateSurvivesEveryOperation")

const (
	// largeRecordMemory is what one record adds to the size of the state, rounded up.
	largeRecordMemory = 1500
	// largeStepTimeout only ends a step that hangs, and largeLife a process that the test has lost.
	largeStepTimeout, largeLife = 15 * time.Minute, 3 * time.Hour
)

// TestLargeStateSurvivesEveryOperation takes real processes with a million records of 1 kB through all that an
// operator does. Only the memory budget differs from the defaults, and follows the rule in docs/limits.md.
// To fit on one machine, at most three nodes run at a time, and two during the restore. With -v, the test
// logs the duration of each step and the peak resident size of each process.
func TestLargeStateSurvivesEveryOperation(t *testing.T) {
	tier.Slow(t)
	state := int64(*largeRecords) * largeRecordMemory
	if needs, has := 11*state+1<<30, availableMemory(t); has < needs {
		t.Skipf("%d records need %d MiB of memory, and %d MiB are available: lower -large-records", *largeRecords, needs>>20, has>>20)
	}
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	t.Setenv("GSTATE_JOIN_TOKEN", "a-token-for-the-large-test")
	c := newLargeCluster(t, 5*state+200<<20)
	backup, export := filepath.Join(c.dir, "large.gstate"), filepath.Join(c.dir, "large.json")

	c.step("load", func() {
		for _, id := range []string{"a", "b", "c"} {
			c.start(id, "--peers", c.peers("a", "b", "c"))
		}
		c.converge()
		c.load()
	})
	c.step("restart of a follower", func() {
		id := c.follower()
		c.stop(id, os.Interrupt)
		c.write()
		c.start(id, "--peers", c.peers("a", "b", "c"))
	})
	c.step("kill of the leader", func() {
		id := c.leader
		c.stop(id, os.Kill)
		c.write()
		c.start(id, "--peers", c.peers("a", "b", "c"))
	})
	c.step("new member", func() {
		id := c.follower()
		c.stop(id, os.Interrupt)
		c.discard(id)
		c.command("members", "remove", id)
		c.start("d", "--join", c.peer[c.leader], "--advertise", c.peer["d"])
		c.write()
		c.converge()
		c.await("d to become a voter", func() bool {
			return regexp.MustCompile(`(?m)^d .* (voter|leader) `).MatchString(clitest.Run(t.Context(), "", "members", "--addr", c.http[c.leader]).Stdout)
		})
	})
	c.step("mirror", func() {
		c.stop(c.follower(), os.Interrupt)
		c.start("m", "--mirror", "--join", c.peer[c.leader])
		c.write()
	})
	c.stop("m", os.Interrupt)
	c.step("backup", func() {
		saved := c.command("backup", backup)
		if verified := c.run("verify", backup); !strings.HasPrefix(verified, saved) {
			t.Errorf("backup printed %q, and verify %q", saved, verified)
		}
		c.command("export", export)
		c.logSize(backup)
		c.logSize(export)
	})
	saved := c.status
	c.step("restore over the full state", func() {
		c.write()
		c.command("restore", backup)
	})
	c.checkSame(saved)
	c.stopAll()
	t.Setenv("GSTATE_JOIN_TOKEN", "") // with a token, a node that is its only peer waits for gstate init
	c.step("new cluster with --restore-from", func() { c.start("e", "--peers", c.peers("e"), "--restore-from", backup) })
	c.checkSame(saved)
	c.stopAll()
	c.step("import into a new cluster", func() {
		c.start("f", "--peers", c.peers("f"))
		c.converge()
		c.command("import", export)
	})
	c.checkSame(saved)
	c.stopAll()
}

// availableMemory returns the memory that new processes can use.
func availableMemory(t *testing.T) int64 {
	info, _ := os.ReadFile("/proc/meminfo")
	match := regexp.MustCompile(`MemAvailable:\s+(\d+) kB`).FindSubmatch(info)
	if match == nil {
		t.Skip("/proc/meminfo does not say how much memory is available")
	}
	kB, _ := strconv.ParseInt(string(match[1]), 10, 64)
	return min(kB<<10, int64(cluster.ProcessMemoryLimit()))
}

// largeRecord returns the path and the value of record i, which has a text of 1 KiB. The backup of a million
// such records exceeds 1 GiB.
func largeRecord(i int) (tree.Path, map[string]any) {
	random := rand.New(rand.NewPCG(1, uint64(i)))
	text := make([]byte, 0, 1040)
	for len(text) < 1024 {
		text = strconv.AppendUint(text, random.Uint64(), 36)
	}
	return tree.Path{"records", fmt.Sprintf("r%08d", i)}, map[string]any{"name": fmt.Sprint("user ", i), "number": i, "text": string(text[:1024])}
}

// largeCluster is the processes of TestLargeStateSurvivesEveryOperation.
type largeCluster struct {
	t      *testing.T
	dir    string
	budget int64
	// peer and http are the addresses of all nodes, by ID.
	peer, http map[string]string
	running    map[string]*clitest.Process
	// leader and status are from the last call of converge.
	leader string
	status api.Status
	writes int
}

func newLargeCluster(t *testing.T, budget int64) *largeCluster {
	c := &largeCluster{t: t, dir: t.TempDir(), budget: budget, peer: map[string]string{}, http: map[string]string{}, running: map[string]*clitest.Process{}}
	ids := strings.Fields("a b c d e f m")
	addresses, err := proc.FreeAddresses(2 * len(ids))
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range ids {
		c.peer[id], c.http[id] = addresses[2*i], addresses[2*i+1]
	}
	t.Cleanup(func() {
		for id := range c.running {
			c.stop(id, os.Kill)
		}
	})
	return c
}

// step runs do, and then checks that all running nodes have the same state, with the loaded records.
func (c *largeCluster) step(name string, do func()) {
	began := time.Now()
	do()
	c.converge()
	c.t.Logf("%s: %v; term %d, %d items, a state of %d MB", name, time.Since(began).Round(time.Second), c.status.Term, c.status.Items, c.status.Memory.State/1e6)
	if want := 4 * *largeRecords; c.status.Items < want {
		c.t.Fatalf("%s: %d items, want at least %d", name, c.status.Items, want)
	}
	nodes := c.client(c.http[c.leader])
	defer nodes.Close()
	for i := *largeRecords - 1; i >= 0; i -= *largeRecords/100 + 1 {
		path, value := largeRecord(i)
		want, _ := json.Marshal(value)
		got, err := nodes.Get(c.t.Context(), path)
		if err != nil || string(got.Value) != string(want) {
			c.t.Fatalf("%s: %s is %s with error %v, want %s", name, path, got.Value, err, want)
		}
	}
}

// checkSame checks that the state has as many items as an earlier one. Each call of write adds an item.
func (c *largeCluster) checkSame(want api.Status) {
	if c.status.Items != want.Items {
		c.t.Errorf("%d items, want %d", c.status.Items, want.Items)
	}
}

func (c *largeCluster) peers(ids ...string) string {
	var peers []string
	for _, id := range ids {
		peers = append(peers, id+"="+c.peer[id])
	}
	return strings.Join(peers, ",")
}

// addresses returns the HTTP addresses of the running members.
func (c *largeCluster) addresses() (addresses []string) {
	for id := range c.running {
		if id != "m" {
			addresses = append(addresses, c.http[id])
		}
	}
	return addresses
}

func (c *largeCluster) client(addresses ...string) *client.Client {
	nodes, err := client.New(client.Config{Addresses: addresses})
	if err != nil {
		c.t.Fatal(err)
	}
	return nodes
}

// follower returns a running member other than the leader.
func (c *largeCluster) follower() string {
	for id := range c.running {
		if id != c.leader {
			return id
		}
	}
	c.t.Fatal("there is no follower")
	return ""
}

func (c *largeCluster) start(id string, args ...string) {
	args = append([]string{"run", "--id", id, "--http", c.http[id], "--memory-budget", fmt.Sprint(c.budget)}, args...)
	if id != "m" {
		args = append(args, "--data", filepath.Join(c.dir, id))
	}
	c.running[id] = clitest.StartFor(c.t, largeLife, args...)
}

func (c *largeCluster) stop(id string, signal os.Signal) {
	p, began := c.running[id], time.Now()
	delete(c.running, id)
	_ = p.Command.Process.Signal(signal)
	if code := p.Wait(); signal != os.Kill && code != cli.ExitOK {
		c.t.Errorf("node %s: exit status %d", id, code)
	}
	c.t.Logf("node %s stopped in %v, with a peak of %d MB; its log:\n%s", id, time.Since(began).Round(time.Second), peakMB(p), p.Stderr)
}

// stopAll ends the current cluster.
func (c *largeCluster) stopAll() {
	for id := range c.running {
		c.stop(id, os.Interrupt)
		c.discard(id)
	}
}

// discard frees the disk space of a node that will not start again.
func (c *largeCluster) discard(id string) {
	if err := os.RemoveAll(filepath.Join(c.dir, id)); err != nil {
		c.t.Fatal(err)
	}
}

// peakMB returns the peak resident size of a process that has exited. It includes mapped files, such as the log.
func peakMB(p *clitest.Process) int64 {
	return int64(p.Command.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) << 10 / 1e6
}

func (c *largeCluster) logSize(file string) {
	info, err := os.Stat(file)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Logf("%s has %d bytes", info.Name(), info.Size())
}

// command runs a command against the running members.
func (c *largeCluster) command(args ...string) string {
	return c.run(append(args, "--addr", strings.Join(c.addresses(), ","))...)
}

// run runs a command in a process of its own, and returns its output. A failure does not end the test, so that
// one long run shows the faults of the later steps too.
func (c *largeCluster) run(args ...string) string {
	began := time.Now()
	p := clitest.StartFor(c.t, largeStepTimeout, args...)
	output, _ := io.ReadAll(p.Stdout.(io.Reader))
	if code := p.Wait(); code != cli.ExitOK {
		c.t.Errorf("%s: exit status %d", args[0], code)
	}
	c.t.Logf("gstate %s took %v, with a peak of %d MB: %s%s", args[0], time.Since(began).Round(time.Second), peakMB(p), output, p.Stderr)
	return string(output)
}

func (c *largeCluster) await(what string, done func() bool) {
	for deadline := time.Now().Add(largeStepTimeout); !done(); time.Sleep(250 * time.Millisecond) {
		for id, p := range c.running {
			// A process that has exited is a zombie until stop waits for it.
			if stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Command.Process.Pid)); strings.Contains(string(stat), ") Z ") {
				c.t.Fatalf("node %s has exited", id)
			}
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// converge waits until all running nodes are ready, and agree on the leader, the revision and the digest.
func (c *largeCluster) converge() {
	c.await("the nodes to agree", func() bool {
		views := map[string]bool{}
		for id := range c.running {
			nodes := c.client(c.http[id])
			status, err := nodes.Status(c.t.Context())
			nodes.Close()
			if err != nil || !status.Ready || c.running[status.Leader] == nil {
				return false
			}
			views[fmt.Sprint(status.Leader, status.Revision, status.Digest)] = true
			c.leader, c.status = status.Leader, status
		}
		return len(views) == 1
	})
}

// commit sends a transaction that may be applied twice, and repeats it while the cluster is unavailable.
func (c *largeCluster) commit(nodes *client.Client, operations ...client.Op) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), largeStepTimeout)
	defer cancel()
	for {
		_, err := nodes.Transact(ctx, client.Transaction{Then: operations})
		if err == nil || ctx.Err() != nil || errors.Is(err, client.ErrQuota) || errors.Is(err, client.ErrTooLarge) || errors.Is(err, client.ErrInvalid) {
			return err
		}
		c.t.Logf("repeating a write: %v", err)
		time.Sleep(time.Second)
	}
}

// write adds one item.
func (c *largeCluster) write() {
	nodes := c.client(c.addresses()...)
	defer nodes.Close()
	c.writes++
	if err := c.commit(nodes, client.Put(tree.Path{"writes", fmt.Sprint("w", c.writes)}, true)); err != nil {
		c.t.Fatal(err)
	}
}

// load writes the records through four clients.
func (c *largeCluster) load() {
	const batch = 500
	var next atomic.Int64
	var writers sync.WaitGroup
	for range 4 {
		nodes := c.client(c.addresses()...)
		writers.Go(func() {
			defer nodes.Close()
			for first := int(next.Add(batch)) - batch; first < *largeRecords; first = int(next.Add(batch)) - batch {
				var operations []client.Op
				for i := first; i < min(first+batch, *largeRecords); i++ {
					path, value := largeRecord(i)
					operations = append(operations, client.Put(path, value))
				}
				if err := c.commit(nodes, operations...); err != nil {
					c.t.Errorf("record %d: %v", first, err)
					return
				}
			}
		})
	}
	writers.Wait()
}
