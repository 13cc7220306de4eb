package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

var rcloneProgram = flag.String("rclone", "", "run the tests with the S3 server of the rclone in this `file`, as .ci/s3 does")

const (
	disasterTimeout = 5 * time.Minute
	s3Secret        = "not-a-real-secret"
)

// disaster is three processes that back up to a store, and restore from it.
type disaster struct {
	t                     *testing.T
	store, data, identity string
	peers, addresses      []string
	recipient, secret     string
	nodes                 []*clitest.Process
}

func newDisaster(t *testing.T, store string) *disaster {
	free, err := proc.FreeAddresses(6)
	//lint:ignore SA1019 Existing backups are encrypted with X25519 keys.
	key, keyErr := age.GenerateX25519Identity()
	if err != nil || keyErr != nil {
		t.Fatal(err, keyErr)
	}
	d := &disaster{
		t: t, store: store, data: t.TempDir(), peers: free[:3], addresses: free[3:],
		identity: clitest.File(t, "key", key.String()), recipient: key.Recipient().String(), secret: key.String(),
	}
	t.Cleanup(d.destroy)
	return d
}

// start starts all nodes, always with the same command lines.
func (d *disaster) start() {
	for i, id := range []string{"a", "b", "c"} {
		args := []string{"run", "--id", id, "--data", filepath.Join(d.data, id), "--http", d.addresses[i],
			"--peers", fmt.Sprintf("a=%s,b=%s,c=%s", d.peers[0], d.peers[1], d.peers[2]), "--heartbeat", "500ms", "--election", "500ms",
			"--backup-to", d.store, "--backup-every", "200ms", "--backup-keep", "2", "--backup-recipient", d.recipient,
			"--restore-from", d.store}
		if d.identity != "" {
			args = append(args, "--backup-identity", d.identity)
		}
		d.nodes = append(d.nodes, clitest.StartFor(d.t, disasterTimeout, args...))
	}
}

func (d *disaster) awaitReady() {
	for _, node := range d.nodes {
		node.Await(d.t, "is ready")
	}
}

// destroy kills all nodes and deletes their data directories.
func (d *disaster) destroy() {
	for _, node := range d.nodes {
		_ = node.Command.Process.Kill()
	}
	for _, node := range d.nodes {
		node.Wait()
		if log := node.Stderr.String(); strings.Contains(log, d.secret) || strings.Contains(log, s3Secret) {
			d.t.Error("the log has a secret")
		} else if d.t.Failed() {
			d.t.Log(log)
		}
	}
	d.nodes = nil
	if err := os.RemoveAll(d.data); err != nil {
		d.t.Fatal(err)
	}
}

func (d *disaster) run(stdin string, args ...string) string {
	d.t.Helper()
	return clitest.MustRun(d.t, stdin, append(args, "--addr", strings.Join(d.addresses, ","), "--timeout", "1m")...)
}

// set writes a value and returns its revision.
func (d *disaster) set(path, value string) uint64 {
	d.t.Helper()
	var written api.WriteResult
	if err := json.Unmarshal([]byte(d.run(value, "set", path, "-", "--json")), &written); err != nil {
		d.t.Fatal(err)
	}
	return written.Revision
}

// await polls the status of each node until it satisfies done.
func (d *disaster) await(what string, done func(api.Status) bool) {
	d.t.Helper()
	deadline := time.Now().Add(disasterTimeout / 3)
	for _, address := range d.addresses {
		for {
			var report struct{ Nodes []struct{ Status api.Status } }
			got := clitest.Run(d.t.Context(), "", "status", "--json", "--addr", address)
			if json.Unmarshal([]byte(got.Stdout), &report) == nil && len(report.Nodes) == 1 && done(report.Nodes[0].Status) {
				break
			}
			if time.Now().After(deadline) {
				d.t.Fatalf("waiting for %s: %+v", what, got)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
}

func (d *disaster) awaitBackup(revision uint64) {
	d.t.Helper()
	d.await("a backup", func(s api.Status) bool { return s.Backup.Revision >= revision })
}

// token takes a lock and returns its fencing token.
func (d *disaster) token() uint64 {
	d.t.Helper()
	text := clitest.MustRun(d.t, "", "lock", "--addr", strings.Join(d.addresses, ","), "door", "--", "sh", "-c", "echo $GSTATE_LOCK_TOKEN")
	token, err := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
	if err != nil {
		d.t.Fatal(err)
	}
	return token
}

// checkRestored checks that x is want, and that revisions and tokens are above the given one.
func (d *disaster) checkRestored(want string, lost uint64) {
	d.t.Helper()
	d.awaitReady()
	d.checkValue(want)
	if token, revision := d.token(), d.set("y", "1"); token <= lost || revision <= lost {
		d.t.Errorf("token %d and revision %d follow %d", token, revision, lost)
	}
}

func (d *disaster) checkValue(want string) {
	d.t.Helper()
	if got := d.run("", "get", "x", "--read", "linearizable"); got != want+"\n" {
		d.t.Errorf("x is %s, want %s", got, want)
	}
}

func TestIneffectiveBackupFlagsAreLogged(t *testing.T) {
	t.Parallel()
	d, other := newDisaster(t, t.TempDir()), newDisaster(t, "")
	start := func(flags ...string) *clitest.Process {
		node := clitest.StartFor(t, disasterTimeout, append([]string{"run", "--dev", "--data", d.data, "--http", d.addresses[0], "--backup-recipient", d.recipient}, flags...)...)
		d.nodes = append(d.nodes, node)
		return node
	}
	node := start("--backup-identity", d.identity)
	node.Await(t, "is ready")
	clitest.MustRun(t, "", "set", "x", "1", "--addr", d.addresses[0])
	_ = node.Command.Process.Kill()
	node.Wait()
	for _, want := range []string{"--backup-recipient has no effect without --backup-to", "--backup-identity has no effect without --restore-from"} {
		if log := node.Stderr.String(); !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	node = start("--backup-identity", other.identity, "--backup-to", d.store, "--restore-from", d.store)
	node.Await(t, "is ready")
	clitest.MustRun(t, "", "set", "x", "2", "--addr", d.addresses[0])
	node.AwaitLog(t, "because the cluster has data") // a background task logs it, possibly after the node is ready
	d.destroy()
	if log := node.Stderr.String(); !strings.Contains(log, "--backup-identity matches no --backup-recipient") || strings.Contains(log, "no effect") {
		t.Errorf("the log is\n%s", log)
	}
}

func TestBackupFlagsAreChecked(t *testing.T) {
	for args, want := range map[string]string{
		"--backup-every 0":                           "--backup-every: want 100ms or more",
		"--backup-keep 0":                            "--backup-keep: want 1 or more",
		"--backup-to ftp://127.0.0.1/b":              "--backup-to: want a path or s3://",
		"--backup-to main_test.go":                   "not a file",
		"--restore-from s3://id:hunter2@bucket":      "--restore-from: want s3://bucket/prefix",
		"--backup-recipient hunter2":                 "not an age public key",
		"--backup-identity AGE-SECRET-KEY-1-hunter2": "the name of a file",
	} {
		got := clitest.Run(t.Context(), "", strings.Fields("run --dev "+args)...)
		if got.Check(t, cli.ExitUsage, "", want); strings.Contains(got.Stderr, "hunter2") {
			t.Errorf("%s prints %s", args, got.Stderr)
		}
	}
}

func TestStatusOfADevNodeSaysWhyItCannotRestore(t *testing.T) {
	t.Parallel()
	d := newDisaster(t, filepath.Join(t.TempDir(), "missing"))
	d.addresses = d.addresses[:1]
	d.nodes = append(d.nodes, clitest.StartFor(t, disasterTimeout, "run", "--dev", "--http", d.addresses[0], "--restore-from", d.store))
	d.await("the reason", func(s api.Status) bool { return strings.Contains(s.NotReady, "mount its volume") })
	if got := clitest.Run(t.Context(), "", "status", "--addr", d.addresses[0]); !strings.Contains(got.Stdout+got.Stderr, d.store) {
		t.Errorf("the status does not name the store: %+v", got)
	}
}
