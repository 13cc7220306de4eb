//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestMembershipChangesWithRealProcesses runs a series of membership changes under load. Three
// members grow to five, one is replaced, two leave, and one dies and is replaced as a voter
// automatically. Then a rolling restart changes all addresses and settings. No acknowledged write
// may be lost. Package cluster tests the length of write stalls in virtual time.
func TestMembershipChangesWithRealProcesses(t *testing.T) {
	tier.Slow(t)
	t.Setenv("GSTATE_JOIN_TOKEN", "secret")
	y, left := startChangingCluster(t, "a", "b", "c"), []string{"d", "f", "g"}
	writes, quit := &jobWriter{nodes: y.client(y.all()...), next: make(chan struct{})}, make(chan struct{})
	var writing sync.WaitGroup
	for _, name := range []string{"x", "y"} {
		writing.Go(func() { writes.run(t.Context(), name, quit) })
	}
	y.run("settings", "--voters", "5")
	y.join("d")
	y.join("e")
	y.join("f")
	y.members("remove", "a")
	y.run("settings", "--voters", "3")
	y.members("remove", "c")
	y.members("remove", "e")
	y.start("g")
	y.kill("b")
	y.await(writes, func(m api.Member) bool { return m.Voter == (m.ID != "b") })
	y.members("remove", "b")
	for _, id := range []string{"a", "c", "e"} {
		y.awaitRemoved(id)
	}
	for _, id := range left {
		y.stop(id)
		y.raft[id] = y.later[id]
		y.start(id, "--snapshot-entries", "100", "--trailing-logs", "10")
	}
	y.await(writes, func(m api.Member) bool { return m.Address == y.later[m.ID] })

	close(quit)
	writing.Wait()
	if n := writes.acknowledged.Load(); n < 100 {
		t.Errorf("only %d writes were acknowledged", n)
	}
	for _, id := range left {
		writes.audit(t, id, y.client(y.http[id]))
	}
	if table := y.members(); strings.Count(table, "\n") != 4 {
		t.Errorf("the members are\n%s", table)
	}
}

// TestTwoLostDisksOfFiveDoNotSplitTheCluster wipes a majority of the initial members, which is a
// minority of the voters, while a member that joined later leads and holds a lock.
func TestTwoLostDisksOfFiveDoNotSplitTheCluster(t *testing.T) {
	tier.Slow(t)
	t.Setenv("GSTATE_JOIN_TOKEN", "secret")
	y := startChangingCluster(t, "a", "b", "c")
	y.run("settings", "--voters", "5")
	for _, id := range []string{"d", "e", "f"} {
		y.join(id)
	}
	y.members("transfer", "d")
	y.members("remove", "c")
	y.run("set", "locks.job", `"d"`)
	for _, id := range []string{"a", "b"} {
		y.kill(id)
		y.dirs[id] = t.TempDir()
	}
	y.launch("a")
	y.launch("b")
	for _, id := range []string{"a", "b"} {
		y.running[id].Await(t, "is ready")
		if got := clitest.Run(t.Context(), "", "insert", "locks.job", "1", "--addr", y.http[id]); got.Code != cli.ExitExists {
			t.Errorf("%s grants what d holds: %+v", id, got)
		}
		if log := y.running[id].Stderr.String(); strings.Contains(strings.ToLower(log), "recover") {
			t.Errorf("%s advises a recovery beside a working quorum:\n%s", id, log)
		}
	}
}

// changingCluster is a cluster of processes whose membership changes.
type changingCluster struct {
	t *testing.T
	// peers lists the initial members. raft and http hold each node's addresses, and later holds
	// its peer address after the rolling restart.
	peers             string
	raft, http, later map[string]string
	dirs              map[string]string
	running           map[string]*clitest.Process
}

// startChangingCluster allocates addresses for all nodes and starts the initial members.
func startChangingCluster(t *testing.T, initialMembers ...string) *changingCluster {
	t.Helper()
	y := &changingCluster{t: t, raft: map[string]string{}, http: map[string]string{}, later: map[string]string{}, dirs: map[string]string{}, running: map[string]*clitest.Process{}}
	ids := strings.Split("abcdefg", "")
	addresses, err := proc.FreeAddresses(3 * len(ids))
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range ids {
		y.raft[id], y.http[id], y.later[id], y.dirs[id] = addresses[3*i], addresses[3*i+1], addresses[3*i+2], t.TempDir()
	}
	for _, id := range initialMembers {
		y.peers += "," + id + "=" + y.raft[id]
	}
	y.peers = y.peers[1:]
	for _, id := range initialMembers {
		y.launch(id)
	}
	for _, id := range initialMembers {
		y.running[id].Await(t, "is ready")
	}
	return y
}

// launch starts a node's process without waiting for it.
func (y *changingCluster) launch(id string, more ...string) {
	y.t.Helper()
	settings := []string{"run", "--until-input-ends", "--id", id, "--data", y.dirs[id], "--http", y.http[id], "--heartbeat", "500ms", "--election", "500ms", "--replace-after", "1s"}
	if strings.Contains(y.peers, id+"=") {
		settings = append(settings, "--peers", y.peers)
	} else {
		settings = append(settings, "--join", strings.Join(slices.Sorted(maps.Values(y.raft)), ","), "--advertise", y.raft[id])
	}
	y.running[id] = clitest.StartFor(y.t, 2*time.Minute, append(settings, more...)...)
}

// start starts a node and waits until it is ready.
func (y *changingCluster) start(id string, more ...string) {
	y.t.Helper()
	y.launch(id, more...)
	y.running[id].Await(y.t, "is ready")
}

func (y *changingCluster) stop(id string) {
	y.t.Helper()
	if err := y.running[id].Command.Process.Signal(syscall.SIGTERM); err != nil {
		y.t.Fatal(err)
	}
	if code := y.running[id].Wait(); code != cli.ExitOK {
		y.t.Errorf("%s has ended with status %d: %s", id, code, y.running[id].Stderr)
	}
}

// kill kills a node permanently.
func (y *changingCluster) kill(id string) {
	y.t.Helper()
	if err := y.running[id].Command.Process.Kill(); err != nil {
		y.t.Fatal(err)
	}
	y.running[id].Wait()
}

// await polls the members after each write, until all of them satisfy is.
func (y *changingCluster) await(writes *jobWriter, is func(api.Member) bool) {
	y.t.Helper()
	nodes := y.client(y.all()...)
	ctx, cancel := context.WithTimeout(y.t.Context(), time.Minute)
	defer cancel()
	for {
		members, err := nodes.Members(ctx)
		if err == nil && !slices.ContainsFunc(members, func(m api.Member) bool { return !is(m) }) {
			return
		}
		select {
		case <-writes.next:
		case <-time.After(time.Second):
		case <-ctx.Done():
			y.t.Fatalf("after a minute the members are %+v, with error %v", members, err)
		}
	}
}

// join starts a node and promotes it to a voter.
func (y *changingCluster) join(id string) {
	y.t.Helper()
	y.start(id)
	y.members("promote", id)
}

// awaitRemoved waits for the process of a removed member to exit.
func (y *changingCluster) awaitRemoved(id string) {
	y.t.Helper()
	if code := y.running[id].Wait(); code == cli.ExitOK || !strings.Contains(y.running[id].Stderr.String(), "is no longer a member") {
		y.t.Errorf("%s was removed and has ended with status %d: %s", id, code, y.running[id].Stderr)
	}
}

// members runs 'node members' against any node that responds.
func (y *changingCluster) members(arguments ...string) string {
	y.t.Helper()
	return y.run(append([]string{"members"}, arguments...)...)
}

// run runs a command against any node that responds.
func (y *changingCluster) run(arguments ...string) string {
	y.t.Helper()
	return clitest.MustRun(y.t, "", append(arguments, "--addr", strings.Join(y.all(), ","), "--timeout", "20s")...)
}

// all returns the HTTP addresses of all nodes, including stopped ones.
func (y *changingCluster) all() []string {
	var all []string
	for id := range strings.SplitSeq("dfgeabc", "") {
		all = append(all, y.http[id])
	}
	return all
}

func (y *changingCluster) client(addresses ...string) *client.Client {
	y.t.Helper()
	c, err := client.New(client.Config{Addresses: addresses})
	if err != nil {
		y.t.Fatal(err)
	}
	y.t.Cleanup(c.Close)
	return c
}

// jobWriter inserts jobs whose value is their key, and records the results.
type jobWriter struct {
	nodes *client.Client
	// results maps each key to the error of its write.
	results      sync.Map
	acknowledged atomic.Int64
	// next wakes a receiver after a write.
	next chan struct{}
}

func (w *jobWriter) run(ctx context.Context, name string, quit <-chan struct{}) {
	for n := 0; ctx.Err() == nil; n++ {
		key := fmt.Sprint(name, n)
		_, err := w.nodes.Insert(ctx, tree.Path{"jobs", key}, key)
		if w.results.Store(key, err); err == nil {
			w.acknowledged.Add(1)
		}
		select {
		case <-quit:
			return
		case w.next <- struct{}{}:
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// audit checks that a node has every acknowledged write, no rejected write, and nothing else.
func (w *jobWriter) audit(t *testing.T, id string, node *client.Client) {
	var jobs map[string]string
	item, err := node.Get(t.Context(), tree.Path{"jobs"}, client.Linearizable())
	if err = cmp.Or(err, item.Decode(&jobs)); err != nil {
		t.Fatal(err)
	}
	for key, result := range w.results.Range {
		err, _ := result.(error)
		found := jobs[key.(string)] == key
		if found != (err == nil) && !errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("%s has job %s: %v, but its write returned %v", id, key, found, err)
		}
		if found {
			delete(jobs, key.(string))
		}
	}
	if len(jobs) > 0 {
		t.Errorf("%s has unexpected jobs %v", id, jobs)
	}
}
