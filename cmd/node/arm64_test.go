//go:build linux

package main

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/tree"
)

var (
	arm64Program = flag.String("arm64", "", "run a member from the arm64 build of this program in this `file`, as .ci/arm64 does")
	qemuProgram  = flag.String("qemu", "qemu-aarch64", "the `program` that emulates arm64")
)

// TestArm64MemberKeepsTheSameState has each architecture apply the other's log, install the other's
// snapshot and open the other's data directory.
func TestArm64MemberKeepsTheSameState(t *testing.T) {
	if *arm64Program == "" {
		t.Skip("needs -arm64")
	}
	ids := []string{"a", "b", "c"}
	addresses, err := proc.FreeAddresses(2 * len(ids))
	if err != nil {
		t.Fatal(err)
	}
	y := &changingCluster{t: t, http: map[string]string{}, dirs: map[string]string{}, running: map[string]*clitest.Process{}}
	clients := map[string]*client.Client{}
	for i, id := range ids {
		y.http[id], y.dirs[id] = addresses[len(ids)+i], t.TempDir()
		clients[id] = y.client(y.http[id])
	}
	const life = 10 * time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), life)
	defer cancel()
	launch := func(id string, arm64 bool) {
		args := []string{"run", "--until-input-ends", "--id", id, "--data", y.dirs[id], "--http", y.http[id],
			"--peers", fmt.Sprintf("a=%s,b=%s,c=%s", addresses[0], addresses[1], addresses[2]),
			"--heartbeat", "2s", "--election", "2s", "--snapshot-entries", "20", "--trailing-logs", "10", "--log-level", "debug"}
		if arm64 {
			y.running[id] = clitest.StartCommand(t, exec.CommandContext(ctx, *qemuProgram, append([]string{*arm64Program}, args...)...))
		} else {
			y.running[id] = clitest.StartFor(t, life, args...)
		}
	}
	run := func(id string, args ...string) string {
		t.Helper()
		return clitest.MustRun(t, "", append(args, "--addr", y.http[id], "--timeout", "20s")...)
	}
	status := func(id string) api.Status {
		t.Helper()
		s, err := clients[id].Status(ctx)
		if err != nil {
			t.Fatalf("%s: %v\n%s", id, err, y.running[id].Stderr)
		}
		return s
	}
	lead := func(id string) {
		t.Helper()
		if status(id).Leader != id {
			run(id, "members", "transfer", id)
		}
	}
	written := 0
	write := func(through ...string) {
		t.Helper()
		for i := range 60 {
			id := through[i%len(through)]
			written++
			run(id, "put", fmt.Sprint("records.r", written), fmt.Sprintf(
				`{"float":%v,"huge":1e300,"tiny":5e-324,"int":-9007199254740993,"text":"größe","list":[%d,true]}`, float64(written)/7, i))
			add := client.Transaction{Then: []client.Op{client.Add(tree.Path{"sum"}, 0.1*float64(written))}}
			if _, err := clients[id].Transact(ctx, add); err != nil {
				t.Fatal(err)
			}
			run(id, "put", fmt.Sprint("leased.k", i%7), "true", "--ttl", "1h")
			if i%5 == 0 {
				run(id, "remove", fmt.Sprint("records.r", written))
			}
		}
	}
	compare := func(stage string) {
		t.Helper()
		var want string
		for _, id := range ids {
			content := run(id, "get", "records", "--read", "linearizable") + run(id, "get", "sum")
			s := status(id)
			summary := fmt.Sprintf("revision %d, %d items, digest %s", s.Revision, s.Items, s.Digest)
			if got := summary + "\n" + content; want == "" {
				want = got
				t.Logf("%s: %s", stage, summary)
			} else if got != want {
				t.Fatalf("%s: member %s has\n%s\nbut member a has\n%s", stage, id, got, want)
			}
		}
	}
	// rejoin makes a member miss more entries than the leader keeps.
	rejoin := func(id string, arm64 bool, leader string) {
		t.Helper()
		y.stop(id)
		write(leader)
		launch(id, arm64)
		y.running[id].Await(t, "is ready")
		y.running[id].AwaitLog(t, "Installed remote snapshot")
	}

	for _, id := range ids {
		launch(id, id == "c")
	}
	for _, id := range ids {
		y.running[id].Await(t, "is ready")
	}
	lead("a")
	write(ids...)
	compare("under an x86 leader")
	rejoin("c", true, "a")
	compare("after arm64 has installed a snapshot")

	lead("c")
	write(ids...)
	compare("under the arm64 leader")
	rejoin("b", false, "c")
	compare("after x86 has installed a snapshot")

	lead("a")
	y.stop("b")
	y.stop("c")
	launch("b", true)
	launch("c", false)
	for _, id := range ids[1:] {
		y.running[id].Await(t, "is ready")
	}
	compare("after two members have changed their architecture")
	for _, id := range ids {
		y.stop(id)
	}
}
