//go:build unix

package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
)

var kubernetesBin = flag.String("kubernetes", "", "run the tests with etcd and the Kubernetes programs in this `directory`, as .ci/kubernetes does")

// controlPlane is etcd, an API server and a controller manager on loopback.
type controlPlane struct {
	t *testing.T
	// dir is the working directory of all commands. It has a copy of the deploy directory.
	dir, url, token string
	client          *http.Client
	// program is this test binary.
	program string
	// variables are added to the environment of scripts.
	variables []string
}

func startControlPlane(t *testing.T) *controlPlane {
	addresses, err := proc.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	c := &controlPlane{t: t, dir: t.TempDir(), url: "https://" + addresses[2], token: rand.Text()}
	if c.program, err = os.Executable(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.showLogs)
	files, kubeconfig, authority := deployed(t), filepath.Join(c.dir, "kubeconfig"), filepath.Join(c.dir, "tls/authority/ca.crt")
	files["tokens.csv"] = c.token + ",admin,admin,system:masters\n"
	files["kubeconfig"] = fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}],
		"users": [{"name": "test", "user": {"token": %q}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": "test"}}]}`, c.url, authority, c.token)
	// The manual's commands find these two first, so kubectl cannot reach any other cluster. The test's
	// kubelet has no API, so the logs of a pod come from its file.
	files["kubectl"] = fmt.Sprintf("#!/bin/sh\n[ \"$1\" != logs ] || exec cat \"$2.log\"\n"+
		"exec '%s/kubectl' --kubeconfig '%s' --cache-dir '%s/cache' \"$@\"\n", *kubernetesBin, kubeconfig, c.dir)
	files["gstate"] = fmt.Sprintf("#!/bin/sh\n%s=1 exec '%s' \"$@\"\n", clitest.AsProgram, c.program)
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	c.run("gstate certs --out tls --peers api=" + addresses[2] + "; openssl genrsa -out accounts.key 2048")
	c.client = trusting(authority)

	etcd, peer := "http://"+addresses[0], "http://"+addresses[1]
	_, port, _ := net.SplitHostPort(addresses[2])
	c.serve("etcd", "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.serve("kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--tls-cert-file=tls/member-api/tls.crt", "--tls-private-key-file=tls/member-api/tls.key", "--token-auth-file=tokens.csv",
		"--authorization-mode=RBAC", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-account-issuer="+c.url, "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")
	c.await("the API server", func() bool { return c.script("kubectl get --raw /readyz").Run() == nil })
	c.serve("kube-controller-manager", "--kubeconfig="+kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,disruption,deployment,replicaset,serviceaccount,pvc-protection")
	c.run("kubectl create namespace test; kubectl label namespace test pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted")
	c.await("the service account", func() bool { return c.call("GET", "serviceaccounts/default", "", nil) == nil })
	return c
}

// serve runs a server until the test ends.
func (c *controlPlane) serve(name string, args ...string) {
	command := exec.CommandContext(c.t.Context(), filepath.Join(*kubernetesBin, name), args...)
	command.Env = []string{} // etcd takes settings from the environment
	exited, err := c.startLogged(name, command)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { <-exited })
}

// startLogged starts a command that appends to the named log. The channel is closed when it has ended.
func (c *controlPlane) startLogged(name string, command *exec.Cmd) (chan struct{}, error) {
	log, err := os.OpenFile(filepath.Join(c.dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	command.Dir, command.Stdout, command.Stderr = c.dir, log, log
	proc.TieToParent(command)
	if err := command.Start(); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = command.Wait()
	}()
	return exited, nil
}

func (c *controlPlane) showLogs() {
	logs, _ := filepath.Glob(filepath.Join(c.dir, "*.log"))
	for _, name := range logs {
		if text := textOf(c.t, name); c.t.Failed() {
			c.t.Logf("%s ends with:\n%s", filepath.Base(name), text[max(0, len(text)-1500):])
		}
	}
}

func (c *controlPlane) script(text string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
	c.t.Cleanup(cancel)
	command := exec.CommandContext(ctx, "sh", "-ec", text)
	command.Dir, command.WaitDelay = c.dir, time.Second
	command.Env = append([]string{"PATH=" + c.dir + ":" + os.Getenv("PATH"), "HOME=" + c.dir}, c.variables...)
	return command
}

// run runs a script, which must succeed without a warning from Kubernetes, and returns its output.
func (c *controlPlane) run(text string) string {
	c.t.Helper()
	output, err := c.script(text).CombinedOutput()
	if err != nil || strings.Contains(string(output), "would violate PodSecurity") {
		c.t.Fatalf("%s: %v\n%s", text, err, output)
	}
	return string(output)
}

func (c *controlPlane) await(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(4 * time.Minute); !done(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
	c.t.Logf("got %s", what)
}

// procedure returns the only shell block of a page that contains part.
func procedure(t *testing.T, page, part string) string {
	t.Helper()
	blocks := slices.DeleteFunc(matched("(?s)```sh\n(.*?)```", textOf(t, page)), func(block string) bool { return !strings.Contains(block, part) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(blocks), part)
	}
	return blocks[0]
}

// TestManifestsOnKubernetes runs the manual's procedures in a namespace with the restricted pod
// security level. The pods are real nodes.
func TestManifestsOnKubernetes(t *testing.T) {
	install, mirrors := procedure(t, operationsPage, "kubectl apply"), procedure(t, mirrorsPage, "kubectl apply")
	update := procedure(t, operationsPage, "kubernetes-update.sh")
	grow, shrink := procedure(t, operationsPage, "--replicas=5"), procedure(t, operationsPage, "--replicas=3")
	var recovery []string
	for _, part := range []string{"--replicas=0", "gstate-1 recover", "GSTATE_PEERS=gstate-1", "rollout restart"} {
		recovery = append(recovery, procedure(t, runbooksPage, part))
	}
	if *kubernetesBin == "" {
		t.Skip("needs -kubernetes")
	}
	c := startControlPlane(t)
	k := startKubelet(t, c)
	awaitReady := func(workload string, n int) {
		t.Helper()
		c.await(fmt.Sprintf("%d ready pods in %s", n, workload), func() bool {
			return c.run("kubectl get "+workload+" -o jsonpath={.status.readyReplicas}") == fmt.Sprint(n)
		})
	}
	awaitVoters := func(n int) {
		t.Helper()
		awaitReady("statefulset/gstate", n)
		c.await(fmt.Sprint(n, " voters"), func() bool {
			type member struct{ Voter bool }
			var got struct{ Members []member }
			if err := json.Unmarshal([]byte(c.run("gstate members --json")), &got); err != nil {
				t.Fatal(err)
			}
			return len(got.Members) == n && !slices.Contains(got.Members, member{Voter: false})
		})
	}

	// The manifest must also apply over an earlier one, which had the default update strategy.
	c.run(`kubectl create --dry-run=server -f kubernetes.yaml
		sed -e /updateStrategy/d -e 's/replicas: 3/replicas: 0/' kubernetes.yaml | kubectl apply -f -`)
	c.run(install)
	awaitReady("statefulset/gstate", 3)
	k.locked(func() {
		c.variables = []string{"GSTATE_CERTS=pods/client-ops", "GSTATE_TIMEOUT=1m", "GSTATE_ADDR=" + k.pods["gstate-1"].http + "," + k.pods["gstate-2"].http}
		k.broken = "gstate-0"
	})
	c.run("gstate put first 1")
	awaitReady("statefulset/gstate", 2)

	updated, err := c.startLogged("update", c.script(update))
	if err != nil {
		t.Fatal(err)
	}
	c.await("three refused evictions", func() bool {
		return strings.Count(textOf(t, filepath.Join(c.dir, "update.log")), "gstate-1: waiting") >= 3
	})
	checkImages := func(want ...string) {
		t.Helper()
		k.locked(func() {
			for i, image := range want {
				if p := k.pods[fmt.Sprint("gstate-", i)]; p.image != image || k.fewestReady < 2 {
					t.Errorf("gstate-%d has the image %s, want %s; a deletion left %d ready", i, p.image, image, k.fewestReady)
				}
			}
		})
	}
	checkImages("gstate:new", "gstate", "gstate")
	c.run("gstate put second 2")
	k.locked(func() { k.broken = "" })
	if <-updated; !strings.Contains(textOf(t, filepath.Join(c.dir, "update.log")), "all pods are up to date") {
		t.Fatal("the update failed")
	}
	checkImages("gstate:new", "gstate:new", "gstate:new")

	// The second time, the new pods have the IDs of removed members.
	for range 2 {
		c.run(grow)
		awaitVoters(5)
		c.run(shrink)
		awaitVoters(3)
	}

	c.run(mirrors)
	awaitReady("deployment/gstate-mirror", 1)

	// No pod is ready before a second one runs, so this fails with the policy OrderedReady.
	c.run("kubectl delete pods -l app=gstate")
	awaitVoters(3)
	if got := c.run("gstate get first; gstate get second"); got != "1\n2\n" {
		t.Errorf("the items are %q", got)
	}

	// One member loses its machine, and another its volume.
	k.locked(func() { k.broken = "gstate-2" })
	c.run("kubectl delete pvc --wait=false data-gstate-0; kubectl delete pod gstate-0")
	if c.script("./kubernetes-offline.sh gstate-1 recover").Run() == nil {
		t.Error("a recovery ran beside the members")
	}
	c.run(recovery[0])
	k.locked(func() { k.broken = "" })
	if output := c.run(strings.Join(recovery[1:], "")); !strings.Contains(output, "created a one-node cluster") {
		t.Errorf("the recovery printed:\n%s", output)
	}
	awaitVoters(3)
	c.run("kubectl rollout status deployment/gstate-mirror; gstate put third 3")
	if got := c.run("gstate get first; gstate get second"); got != "1\n2\n" {
		t.Errorf("after the recovery, the items are %q", got)
	}
}

// A StatefulSet that starts its pods in parallel ignores unready pods during a rolling update.
func TestKubernetesDoesNotReplaceMembersByItself(t *testing.T) {
	if manifest := deployed(t)["kubernetes.yaml"]; !strings.Contains(manifest, "updateStrategy: { type: OnDelete") {
		t.Error("the update strategy is not OnDelete")
	}
}
