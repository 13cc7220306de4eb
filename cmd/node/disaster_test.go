package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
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
	nodes                 []*running
}

func newDisaster(t *testing.T, store string) *disaster {
	free, err := proc.FreeAddresses(6)
	key, keyErr := age.GenerateX25519Identity()
	if err != nil || keyErr != nil {
		t.Fatal(err, keyErr)
	}
	d := &disaster{
		t: t, store: store, data: t.TempDir(), peers: free[:3], addresses: free[3:],
		identity: file(t, "key", key.String()), recipient: key.Recipient().String(), secret: key.String(),
	}
	t.Cleanup(d.destroy)
	return d
}

// start starts all nodes, always with the same command lines.
func (d *disaster) start() {
	for i, id := range []string{"a", "b", "c"} {
		d.nodes = append(d.nodes, startProgramFor(d.t, disasterTimeout, "run", "--id", id, "--data", filepath.Join(d.data, id), "--http", d.addresses[i],
			"--peers", fmt.Sprintf("a=%s,b=%s,c=%s", d.peers[0], d.peers[1], d.peers[2]), "--heartbeat", "500ms", "--election", "500ms",
			"--backup-to", d.store, "--backup-every", "200ms", "--backup-keep", "2", "--backup-recipient", d.recipient,
			"--restore-from", d.store, "--backup-identity", d.identity))
	}
}

func (d *disaster) awaitReady() {
	for _, node := range d.nodes {
		node.await(d.t, "is ready")
	}
}

// destroy kills all nodes and deletes their data directories.
func (d *disaster) destroy() {
	for _, node := range d.nodes {
		_ = node.command.Process.Kill()
	}
	for _, node := range d.nodes {
		node.wait()
		if log := node.stderr.String(); strings.Contains(log, d.secret) || strings.Contains(log, s3Secret) {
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
	return mustRun(d.t, stdin, append(args, "--addr", strings.Join(d.addresses, ","), "--timeout", "1m")...)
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
			got := runProgram(d.t.Context(), "", "status", "--json", "--addr", address)
			if json.Unmarshal([]byte(got.stdout), &report) == nil && len(report.Nodes) == 1 && done(report.Nodes[0].Status) {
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
	text := mustRun(d.t, "", "lock", "--addr", strings.Join(d.addresses, ","), "door", "--", "sh", "-c", "echo $GSTATE_LOCK_TOKEN")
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

func TestClusterSurvivesTheLossOfEveryDisk(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	d := newDisaster(t, t.TempDir())
	d.start()
	d.awaitReady()
	d.awaitBackup(d.set("x", "1"))
	first, _ := filepath.Glob(filepath.Join(d.store, "*.age"))
	if len(first) != 1 {
		t.Fatalf("the store holds %v", first)
	}
	older := file(t, "older", textOf(t, first[0]))
	d.token()
	lost := d.set("x", "2")
	d.awaitBackup(lost)
	if got := d.run("", "status"); !strings.Contains(got, fmt.Sprintf("old, revision %d, 2", lost)) {
		t.Errorf("status prints\n%s", got)
	}
	d.destroy()

	runProgram(t.Context(), "", "verify", older).check(t, cli.ExitError, "", "--backup-identity")
	newest, _ := filepath.Glob(filepath.Join(d.store, fmt.Sprintf("*-r%d-*.age", lost)))
	damaged := strings.Replace(newest[0], fmt.Sprintf("-r%d-", lost), fmt.Sprintf("-r%d-", lost+1), 1)
	if err := os.WriteFile(damaged, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var verified struct {
		File    string
		Skipped []string
	}
	got := runProgram(t.Context(), "", "verify", d.store, "--json", "--backup-identity", d.identity)
	if json.Unmarshal([]byte(got.stdout), &verified) != nil || !slices.Contains(newest, verified.File) ||
		len(verified.Skipped) != 1 || !strings.HasPrefix(verified.Skipped[0], filepath.Base(damaged)) {
		t.Errorf("verify prints %+v", got)
	}
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if got := mustRun(t, "", "verify", d.store, "--backup-identity", d.identity); !strings.HasSuffix(got, "file "+verified.File+"\n") {
		t.Errorf("verify prints %q", got)
	}
	if got := runProgram(t.Context(), "", "verify", verified.File+".sha256"); got.code != cli.ExitError || !strings.Contains(got.stderr, "without .sha256") {
		t.Errorf("verify prints %+v", got)
	}
	if got := mustRun(t, textOf(t, older), "diff", "-", d.store, "--backup-identity", d.identity); got != "~ x: 1 -> 2\n" {
		t.Errorf("diff prints %q", got)
	}
	d.start()
	d.checkRestored("2", lost)
	d.destroy()

	// Nodes without the private key wait for an operator who has it.
	identity := d.identity
	d.identity = ""
	d.start()
	d.await("the failure of the restore", func(s api.Status) bool { return !s.Ready && strings.Contains(s.NotReady, "encrypted") })
	early := runProgram(t.Context(), "", "set", "x", "3", "--addr", strings.Join(d.addresses, ","), "--timeout", "3s")
	if !strings.Contains(early.stderr, "yet to restore") || strings.Contains(early.stderr, "quorum") {
		t.Errorf("a write prints %q", early.stderr)
	}
	d.run("", "restore", older, "--if-empty", "--backup-identity", identity)
	d.checkRestored("1", lost)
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
	start := func(flags ...string) *running {
		node := startProgramFor(t, disasterTimeout, append([]string{"run", "--dev", "--data", d.data, "--http", d.addresses[0], "--backup-recipient", d.recipient}, flags...)...)
		d.nodes = append(d.nodes, node)
		return node
	}
	node := start("--backup-identity", d.identity)
	node.await(t, "is ready")
	mustRun(t, "", "set", "x", "1", "--addr", d.addresses[0])
	_ = node.command.Process.Kill()
	node.wait()
	for _, want := range []string{"--backup-recipient has no effect without --backup-to", "--backup-identity has no effect without --restore-from"} {
		if log := node.stderr.String(); !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	node = start("--backup-identity", other.identity, "--backup-to", d.store, "--restore-from", d.store)
	node.await(t, "is ready")
	mustRun(t, "", "set", "x", "2", "--addr", d.addresses[0])
	node.awaitLog(t, "because the cluster has data") // a background task logs it, possibly after the node is ready
	d.destroy()
	if log := node.stderr.String(); !strings.Contains(log, "--backup-identity matches no --backup-recipient") || strings.Contains(log, "no effect") {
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
		got := runProgram(t.Context(), "", strings.Fields("run --dev "+args)...)
		if got.check(t, cli.ExitUsage, "", want); strings.Contains(got.stderr, "hunter2") {
			t.Errorf("%s prints %s", args, got.stderr)
		}
	}
}

// The faults of the proxy in front of the S3 server.
const (
	s3Healthy int32 = iota
	s3Down
	// s3CutsUploads drops the connection in the middle of an upload.
	s3CutsUploads
	// s3TruncatesObjects acknowledges an upload, of which the server keeps only half.
	s3TruncatesObjects
)

// startS3 starts an S3 server with the bucket "bucket" behind a faulty proxy, both on loopback. It gives the
// client static credentials and that endpoint, and returns the bucket's directory.
func startS3(t *testing.T, fault *atomic.Int32) (bucket string) {
	free, err := proc.FreeAddresses(1)
	bucket = filepath.Join(t.TempDir(), "bucket")
	if err != nil || os.Mkdir(bucket, 0o700) != nil {
		t.Fatal("cannot prepare the S3 server", err)
	}
	// rclone has no telemetry. Without a directory cache, it sees the files that the test truncates.
	server := exec.Command(*rcloneProgram, "serve", "s3", filepath.Dir(bucket), "--addr", free[0], "--auth-key", "test,"+s3Secret,
		"--config", "", "--cache-dir", t.TempDir(), "--dir-cache-time", "0", "--quiet")
	server.Env, server.Stderr = []string{"HOME=" + t.TempDir()}, t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if conn, err := net.Dial("tcp", free[0]); err == nil {
			conn.Close()
			break
		} else if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: free[0]})
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy.ModifyResponse = func(r *http.Response) error {
		name := filepath.Join(filepath.Dir(bucket), r.Request.URL.Path)
		uploaded := r.Request.Method == http.MethodPut || r.Request.Method == http.MethodPost
		if info, err := os.Stat(name); err == nil && uploaded && fault.Load() == s3TruncatesObjects {
			return os.Truncate(name, info.Size()/2)
		}
		return nil
	}
	t.Setenv("AWS_ENDPOINT_URL_S3", serveForTest(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch f := fault.Load(); {
		case f == s3Down:
			http.Error(w, "", http.StatusServiceUnavailable)
			return
		case f == s3CutsUploads && r.Method == http.MethodPut:
			half, _ := io.ReadAll(io.LimitReader(r.Body, r.ContentLength/2))
			r.Body = io.NopCloser(bytes.NewReader(half))
		}
		proxy.ServeHTTP(w, r)
	})))
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": s3Secret, "AWS_SESSION_TOKEN": "", "AWS_REGION": "us-east-1"} {
		t.Setenv(name, value)
	}
	return bucket
}

func TestClusterSurvivesTheLossOfEveryDiskWithS3(t *testing.T) {
	if *rcloneProgram == "" {
		t.Skip("run .ci/s3, or pass -rclone FILE")
	}
	var fault atomic.Int32
	bucket := startS3(t, &fault)
	d := newDisaster(t, "s3://bucket/some/prefix")
	d.start()
	d.awaitReady()
	d.awaitBackup(d.set("x", "1"))
	for i := range 12 { // 6 MB, which takes two parts
		d.set(fmt.Sprint("large.", i), `"`+strings.Repeat(rand.Text(), 20_000)+`"`)
	}
	good := d.set("x", "2")
	d.awaitBackup(good)
	for i, problem := range []string{s3Down: "listing", s3CutsUploads: "uploading", s3TruncatesObjects: "truncated"} {
		if problem != "" {
			fault.Store(int32(i))
			d.set("x", `"lost"`)
			d.await(problem, func(s api.Status) bool {
				return strings.Contains(s.Backup.Problem, problem) && s.Backup.Revision == good
			})
		}
	}
	lost := d.token()
	d.destroy()

	// A node that dies before it has read its upload back leaves a truncated object.
	files, _ := filepath.Glob(filepath.Join(bucket, "some", "prefix", fmt.Sprintf("*-r%d-*.age", good)))
	if len(files) != 1 {
		t.Fatalf("the backups of revision %d are %v", good, files)
	}
	truncated := strings.Replace(files[0], fmt.Sprintf("-r%d-", good), fmt.Sprintf("-r%d-", lost), 1)
	if err := os.WriteFile(truncated, []byte(textOf(t, files[0])[:1<<20]), 0o600); err != nil {
		t.Fatal(err)
	}
	fault.Store(s3Down)
	d.start()
	d.await("the failure of the restore", func(s api.Status) bool { return !s.Ready && strings.Contains(s.NotReady, "listing the store") })
	fault.Store(s3Healthy)
	d.checkRestored("2", lost)
	d.awaitBackup(d.set("x", "3"))

	object := d.store + "/" + filepath.Base(files[0])
	t.Setenv("GSTATE_BACKUP_IDENTITY", d.identity)
	if got := mustRun(t, "", "diff", object, d.store); got != "~ x: 2 -> 3\n+ y: 1\n" {
		t.Errorf("diff prints %q", got)
	}
	runProgram(t.Context(), "", "verify", d.store+"/"+filepath.Base(truncated)).check(t, cli.ExitError, "", filepath.Base(truncated))
	runProgram(t.Context(), "", "verify", "s3://missing/prefix").check(t, cli.ExitError, "", "bucket does not exist")
	d.run("", "restore", object)
	d.checkValue("2")
}
