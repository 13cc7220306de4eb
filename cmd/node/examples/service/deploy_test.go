//go:build unix

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
)

// TestDeployAndCrashUnderLoad runs the program as three members and a mirror with mutual TLS.
func TestDeployAndCrashUnderLoad(t *testing.T) {
	tier.Slow(t)
	d := deploy(t)
	d.gstate("put", "settings.session_ttl", `"30m"`)
	d.gstate("put", "feeds.news", `{"every": "1s"}`)

	stopLoad := d.load()
	for _, in := range d.instances {
		watch, err := d.send(t.Context(), in, "GET /admin/v1/watch?path=settings", adminToken)
		if err != nil || watch.StatusCode != http.StatusOK {
			t.Fatalf("watch on %s: %v, %v", in.id, watch, err)
		}
		began := time.Now()
		if err := in.stop(syscall.SIGTERM); err != nil {
			t.Errorf("%s exited with %v", in.id, err)
		}
		took := time.Since(began)
		if t.Logf("%s stopped in %v", in.id, took); took > 8*time.Second {
			t.Errorf("the stop of %s waited for something, such as the watch", in.id)
		}
		watch.Body.Close()
		d.start(in)
		d.await(in.id+" is ready", in.ready.Load)
	}
	result := stopLoad()
	delay := d.awaitReports(result.keys)
	t.Logf("rolling restart: %d requests, %d failed, %d jobs, longest delay %v", result.requests, len(result.failures), len(result.keys), delay)
	if len(result.failures) > 0 || delay > 3*time.Second {
		t.Errorf("want no failure and a delay of at most 3s; the failures are %.2000s", strings.Join(result.failures, "\n"))
	}

	stopLoad = d.load()
	for _, in := range d.instances {
		time.Sleep(time.Second) // for the instance to take jobs
		_ = in.stop(syscall.SIGKILL)
		d.start(in)
		d.await(in.id+" is ready", in.ready.Load)
	}
	result = stopLoad()
	delay = d.awaitReports(result.keys)
	t.Logf("kills: %d requests, %d failed, %d jobs, longest delay %v", result.requests, len(result.failures), len(result.keys), delay)
	if members := d.gstate("members"); strings.Count(members, "voter") != 2 || !strings.Contains(members, "leader") {
		t.Errorf("gstate members printed:\n%s", members)
	}
	if polled := d.gstate("ls", "polled"); !strings.Contains(polled, "news") {
		t.Errorf("the feed was not polled: %s", polled)
	}
}

// instance is one process of the service.
type instance struct {
	id, address string
	env         []string
	process     *exec.Cmd
	// ready is the result of the latest readiness probe.
	ready atomic.Bool
}

func (in *instance) stop(signal syscall.Signal) error {
	_ = in.process.Process.Signal(signal)
	defer in.ready.Store(false)
	return in.process.Wait()
}

// deployment is the processes, and a load balancer that probes them.
type deployment struct {
	t         *testing.T
	dir       string
	instances []*instance
	client    *http.Client
}

func deploy(t *testing.T) *deployment {
	d := &deployment{t: t, dir: t.TempDir()}
	if output, err := exec.Command("go", "build", "-o", d.dir, ".", "../../gstate").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	free := freeAddresses(t, 8)
	peers := fmt.Sprintf("a=%s,b=%s,c=%s", free[0], free[1], free[2])
	for i, id := range []string{"a", "b", "c", "m"} {
		// The shipped image sets GSTATE_DATA and GSTATE_LISTEN for mirrors too.
		env := []string{"ADMIN_TOKEN=" + adminToken, "GSTATE_ID=" + id, "GSTATE_DATA=data/" + id, "GSTATE_LISTEN=" + free[i], "GSTATE_HTTP=" + free[4+i]}
		if id == "m" {
			env = append(env, "GSTATE_MIRROR=true", "GSTATE_JOIN="+strings.Join(free[:3], ","), "GSTATE_CERTS=certs/mirror-m")
		} else {
			env = append(env, "GSTATE_PEERS="+peers, "GSTATE_CERTS=certs/member-"+id)
		}
		d.instances = append(d.instances, &instance{id: id, address: "https://" + free[4+i], env: env})
	}
	d.run(nil, "certs", "--peers", peers, "--mirror", "m", "--client", "ops")
	ca, err := os.ReadFile(filepath.Join(d.dir, "certs/client-ops/ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	d.client = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16}}

	var probes sync.WaitGroup
	t.Cleanup(probes.Wait)
	for _, in := range d.instances {
		d.start(in)
		t.Cleanup(func() {
			if _ = in.stop(syscall.SIGKILL); t.Failed() {
				log, _ := os.ReadFile(filepath.Join(d.dir, in.id+".log"))
				t.Logf("log of %s:\n%s", in.id, log)
			}
		})
		probes.Go(func() {
			for sleep(t.Context(), 250*time.Millisecond) == nil {
				_, err := d.text(in, "GET /readyz", "")
				in.ready.Store(err == nil)
			}
		})
	}
	for _, in := range d.instances {
		d.await(in.id+" is ready", in.ready.Load)
	}
	return d
}

// freeAddresses returns loopback addresses below the ephemeral ports, so that no outgoing connection takes one
// during a restart.
func freeAddresses(t *testing.T, n int) (addresses []string) {
	for port := 20000 + rand.N(10000); len(addresses) < n; port++ {
		if port == 32768 {
			t.Fatal("found no free ports")
		}
		if listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			addresses = append(addresses, listener.Addr().String())
			listener.Close()
		}
	}
	return addresses
}

func (d *deployment) start(in *instance) {
	log, err := os.OpenFile(filepath.Join(d.dir, in.id+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer log.Close()
	process := exec.Command(filepath.Join(d.dir, "service"))
	process.Dir, process.Env, process.Stderr = d.dir, in.env, log
	if err := process.Start(); err != nil {
		d.t.Fatal(err)
	}
	in.process = process
}

// run runs the CLI, and returns its output.
func (d *deployment) run(env []string, args ...string) string {
	var stderr strings.Builder
	command := exec.Command(filepath.Join(d.dir, "gstate"), args...)
	command.Dir, command.Env, command.Stderr = d.dir, append([]string{"HOME=" + d.dir}, env...), &stderr
	output, err := command.Output()
	if err != nil {
		d.t.Fatalf("gstate %v: %v: %s", args, err, &stderr)
	}
	return string(output)
}

// gstate runs the CLI against the admin prefix of the first member.
func (d *deployment) gstate(args ...string) string {
	return d.run([]string{"GSTATE_ADDR=" + d.instances[0].address + "/admin", "GSTATE_CERTS=certs/client-ops", "GSTATE_TOKEN=" + adminToken}, args...)
}

func (d *deployment) await(what string, holds func() bool) {
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			d.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (d *deployment) send(ctx context.Context, in *instance, request, token string) (*http.Response, error) {
	method, target, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, in.address+target, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+token)
	return d.client.Do(r)
}

// text returns the body of a response with status 200. It does not retry.
func (d *deployment) text(in *instance, request, token string) (string, error) {
	ctx, cancel := context.WithTimeout(d.t.Context(), 10*time.Second)
	defer cancel()
	response, err := d.send(ctx, in, request, token)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s on %s: %s: %s", request, in.id, response.Status, body)
	}
	return strings.TrimSpace(string(body)), err
}

// pick returns a random ready instance. If there is none, it returns any, as load balancers do.
func (d *deployment) pick() (in *instance) {
	for _, i := range rand.Perm(len(d.instances)) {
		if in = d.instances[i]; in.ready.Load() {
			break
		}
	}
	return in
}

// outcome is what the clients saw. keys are those of the accepted jobs.
type outcome struct {
	requests       int
	failures, keys []string
}

// load starts clients that log in on one instance, and at once order a report on another.
func (d *deployment) load() (stop func() outcome) {
	var (
		clients sync.WaitGroup
		mu      sync.Mutex
		seen    outcome
	)
	request := func(request, token string) (string, bool) {
		text, err := d.text(d.pick(), request, token)
		mu.Lock()
		defer mu.Unlock()
		if seen.requests++; err != nil {
			seen.failures = append(seen.failures, fmt.Sprint(time.Now().Format(time.StampMilli), " ", err))
		} else if token != "" {
			seen.keys = append(seen.keys, text)
		}
		return text, err == nil
	}
	ctx, cancel := context.WithCancel(d.t.Context())
	d.t.Cleanup(clients.Wait)
	for range 8 {
		clients.Go(func() {
			for sleep(ctx, rand.N(200*time.Millisecond)) == nil {
				if token, ok := request("POST /login?user=anna", ""); ok {
					request("POST /reports", token)
				}
			}
		})
	}
	return func() outcome {
		cancel()
		clients.Wait()
		return seen
	}
}

// awaitReports waits for the report of each job, and returns the longest time that a job took beyond its own work.
func (d *deployment) awaitReports(keys []string) (longest time.Duration) {
	if len(keys) == 0 {
		d.t.Fatal("no job was accepted")
	}
	d.await("the first report exists", func() bool { return strings.Contains(d.gstate("ls"), "reports") })
	d.await("each accepted job has its report", func() bool {
		var reports map[string]report
		if err := json.Unmarshal([]byte(d.gstate("get", "reports")), &reports); err != nil {
			d.t.Fatal(err)
		}
		for _, key := range keys {
			r, ok := reports[key]
			if !ok {
				return false
			}
			longest = max(longest, r.Finished.Sub(r.Order.Time)-renderTime)
		}
		return true
	})
	return longest
}
