package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

func TestCouchPortRequiresTLSOffLoopback(t *testing.T) {
	got := clitest.Run(t.Context(), "", append(clitest.SingleNode(t, t.TempDir()), "--couch", "0.0.0.0:0")...)
	got.Check(t, cli.ExitError, "", "HTTP without TLS is allowed only on loopback addresses; create certificates")
}

const (
	// clientsVariable names a directory whose node_modules holds what .ci/couch-clients installs.
	clientsVariable = "COUCH_CLIENTS"
	// originalVariable names a directory whose node_modules holds nano 6 and, as gstate, a clone of
	// https://github.com/giapnguyen74/gstate.
	originalVariable = "GSTATE_ORIGINAL"
)

// clientsDir returns the node_modules of the directory that variable names, or skips the test.
func clientsDir(t *testing.T, variable string) string {
	t.Helper()
	dir := os.Getenv(variable)
	if dir == "" {
		t.Skipf("NOT RUN: %s names no directory with the JavaScript clients", variable)
	}
	return filepath.Join(dir, "node_modules")
}

// javascript returns a command that runs program in Node.js with the modules in the given
// directory.
func javascript(ctx context.Context, dir, program string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, "node", append([]string{program}, args...)...)
	command.Dir, command.Env, command.Stderr = dir, append(os.Environ(), "NODE_PATH="+dir), os.Stderr
	return command
}

// fleet is a cluster of three processes. Node c serves the CouchDB API.
type fleet struct {
	args    map[string][]string
	members map[string]*clitest.Process
	urls    []string
}

// fleetLife bounds the lifetime of the processes, and exceeds every test that uses them.
const fleetLife = 3 * time.Minute

func startFleet(t *testing.T, couch string) *fleet {
	t.Helper()
	addresses, err := proc.FreeAddresses(6)
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{args: map[string][]string{}, members: map[string]*clitest.Process{}}
	peers := "a=" + addresses[0] + ",b=" + addresses[1] + ",c=" + addresses[2]
	for n, id := range []string{"a", "b", "c"} {
		f.urls = append(f.urls, "http://"+addresses[3+n])
		f.args[id] = []string{"run", "--id", id, "--data", t.TempDir(), "--peers", peers, "--http", addresses[3+n]}
	}
	f.args["c"] = append(f.args["c"], "--couch", couch)
	clitest.MustRun(t, "", append([]string{"init"}, f.args["a"][1:]...)...) // otherwise a and b would wait for c
	f.members["a"], f.members["b"] = clitest.StartFor(t, fleetLife, f.args["a"]...), clitest.StartFor(t, fleetLife, f.args["b"]...)
	f.members["a"].Await(t, "is ready") // so that c is not the leader
	f.members["c"] = clitest.StartFor(t, fleetLife, f.args["c"]...)
	f.members["c"].Await(t, "is ready")
	return f
}

// killLeader kills and restarts the leader, unless it is the node that serves the CouchDB API.
func (f *fleet) killLeader(t *testing.T) (killed bool) {
	t.Helper()
	got := clitest.Run(t.Context(), "", "status", "--json", "--addr", f.urls[2])
	found := regexp.MustCompile(`"leader": ?"([ab])"`).FindStringSubmatch(got.Stdout)
	if found == nil {
		return false
	}
	leader := found[1]
	_ = f.members[leader].Command.Process.Kill()
	f.members[leader].Wait()
	time.Sleep(5 * time.Second) // the others elect a leader and accept writes
	f.members[leader] = clitest.StartFor(t, fleetLife, f.args[leader]...)
	f.members[leader].Await(t, "is ready")
	return true
}

// TestSampleOfTheOriginalRunsUnchanged runs GState's couchdb/index.js for a minute and kills the
// leader meanwhile. The script inserts an item every 2 s and watches the items.
func TestSampleOfTheOriginalRunsUnchanged(t *testing.T) {
	dir := clientsDir(t, originalVariable)
	f := startFleet(t, "127.0.0.1:5984") // the sample hard-codes this address
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	sample := javascript(ctx, dir, "gstate/couchdb/index.js")
	var out strings.Builder
	sample.Stdout = &out
	if err := sample.Start(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
	if !f.killLeader(t) {
		t.Error("the leader was not killed")
	}
	if err := sample.Wait(); ctx.Err() == nil {
		t.Errorf("the sample ended by itself: %v", err)
	}
	var received []string
	for _, list := range regexp.MustCompile(`items: \[([^\]]*)\]`).FindAllStringSubmatch(out.String(), -1) {
		keys := regexp.MustCompile(`'([0-9]+)'`).FindAllString(list[1], -1)
		if len(keys) != len(received)+1 || !slices.Equal(keys[:len(received)], received) {
			t.Errorf("after %v the watcher got %v", received, keys)
		}
		received = keys
	}
	got := clitest.Run(t.Context(), "", "query", `gstate.items[] $key`, "--addr", f.urls[0])
	for _, key := range received {
		if !strings.Contains(got.Stdout, strings.Trim(key, "'")) {
			t.Errorf("%s was reported, and is not there", key)
		}
	}
	if stored := len(regexp.MustCompile(`[0-9]{13}`).FindAllString(got.Stdout, -1)); stored < 25 || stored-len(received) > 1 {
		t.Errorf("%d items are stored, and the watcher saw %d", stored, len(received))
	}
	t.Logf("%d inserts arrived once each", len(received))
}

// TestPouchDBReplicatesBothWays runs testdata/pouchdb.js, which reports its own failures.
func TestPouchDBReplicatesBothWays(t *testing.T) {
	dir := clientsDir(t, clientsVariable)
	program, err := filepath.Abs("testdata/pouchdb.js")
	if err != nil {
		t.Fatal(err)
	}
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	f := startFleet(t, addresses[0])
	clitest.Run(t.Context(), "", "set", "notes.by-go", `{"v": "from a service"}`, "--addr", f.urls[0]).Check(t, cli.ExitOK, "revision 1\n", "")
	out, err := javascript(t.Context(), dir, program, "http://"+addresses[0]+"/notes").Output()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// TestNanoAndPouchDBAgreeWithTheServer runs testdata/clients.js, which reports its own failures.
func TestNanoAndPouchDBAgreeWithTheServer(t *testing.T) {
	dir := clientsDir(t, clientsVariable)
	program, err := filepath.Abs("testdata/clients.js")
	if err != nil {
		t.Fatal(err)
	}
	addresses, err := proc.FreeAddresses(1)
	if err != nil {
		t.Fatal(err)
	}
	startFleet(t, addresses[0])
	ctx, cancel := context.WithTimeout(t.Context(), fleetLife)
	defer cancel()
	for _, mode := range []string{"bulk_get", "open_revs"} {
		out, err := javascript(ctx, dir, program, "http://"+addresses[0], mode).Output()
		t.Logf("%s:\n%s", mode, out)
		// Node.js also exits with status 0 if a promise is never settled.
		if err != nil || !strings.HasSuffix(string(out), "done\n") {
			t.Errorf("%s: the script did not complete: %v", mode, err)
		}
	}
}
