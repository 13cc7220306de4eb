//go:build unix

package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/ctxutil"
)

// kubeObject has the fields of pods, claims and secrets that the kubelet uses.
type kubeObject struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Data     map[string][]byte
	Spec     struct {
		NodeName, RestartPolicy string
		Containers              []struct {
			Image string
			Args  []string
			Env   []struct {
				Name, Value string
				ValueFrom   struct {
					FieldRef     *struct{ FieldPath string }
					SecretKeyRef *struct{ Name, Key string }
				}
			}
			VolumeMounts []struct{ Name, MountPath string }
		}
		Volumes []struct {
			Name                  string
			Secret                *struct{ SecretName string }
			PersistentVolumeClaim *struct{ ClaimName string }
		}
	}
}

// podProcess is the container of a pod.
type podProcess struct {
	uid, image, http string
	// command is nil while the container is not running. exited is closed when it has ended.
	command *exec.Cmd
	exited  chan struct{}
	ready   bool
}

// kubelet runs each pod as a process of this program, with the pod's variables, secrets and volume,
// and reports its readiness probe. It replaces the pods' DNS names with loopback addresses.
type kubelet struct {
	t     *testing.T
	plane *controlPlane
	// spare has the unused loopback addresses, and addresses maps the pods' to the used ones.
	spare     []string
	addresses map[string]string

	mu sync.Mutex // guards the fields below, and is held for a whole pass over the pods
	// broken names a pod whose container does not run.
	broken string
	pods   map[string]*podProcess
	// fewestReady is the least number of members that were ready after a ready one was deleted.
	fewestReady int
}

func startKubelet(t *testing.T, plane *controlPlane) *kubelet {
	spare, err := proc.FreeAddresses(20)
	if err != nil {
		t.Fatal(err)
	}
	k := &kubelet{t: t, plane: plane, spare: spare, addresses: map[string]string{}, pods: map[string]*podProcess{}, fewestReady: 99}
	var running sync.WaitGroup
	running.Go(func() {
		for ctxutil.Sleep(t.Context(), 300*time.Millisecond) {
			var list struct{ Items []kubeObject }
			if plane.call("GET", "pods", "", &list) == nil {
				k.mu.Lock()
				for _, pod := range list.Items {
					k.sync(pod)
				}
				k.mu.Unlock()
			}
		}
		for _, p := range k.pods {
			p.stop(os.Kill)
		}
	})
	t.Cleanup(running.Wait)
	return k
}

// sync takes one step for a pod. A failed request is repeated in the next pass.
func (k *kubelet) sync(pod kubeObject) {
	name := pod.Metadata.Name
	p := k.pods[name]
	if p == nil || p.uid != pod.Metadata.UID {
		p = &podProcess{uid: pod.Metadata.UID, image: pod.Spec.Containers[0].Image, http: k.address(name + ":8000")}
		k.pods[name] = p
	}
	switch {
	case pod.Metadata.DeletionTimestamp != "":
		if p.ready {
			p.ready = false
			k.fewestReady = min(k.fewestReady, len(k.readyMembers()))
		}
		p.stop(syscall.SIGTERM)
		_ = k.plane.call("DELETE", "pods/"+name, fmt.Sprintf(`{"gracePeriodSeconds":0,"preconditions":{"uid":%q}}`, p.uid), nil)
		return
	case pod.Spec.NodeName == "":
		_ = k.plane.call("POST", "pods/"+name+"/binding", fmt.Sprintf(`{"metadata":{"name":%q},"target":{"name":"machine"}}`, name), nil)
		return
	case name == k.broken:
		p.stop(os.Kill)
	case p.command == nil:
		if err := k.start(pod, p); err != nil && k.t.Context().Err() == nil {
			k.t.Errorf("starting %s: %v", name, err)
		}
	}
	if pod.Spec.RestartPolicy == "Never" {
		select {
		case <-p.exited:
			phase := map[bool]string{true: "Succeeded", false: "Failed"}[p.command.ProcessState.Success()]
			_ = k.plane.call("PATCH", "pods/"+name+"/status", fmt.Sprintf(`{"status":{"phase":%q}}`, phase), nil)
		default:
		}
		return
	}
	ready := p.command != nil && probe(filepath.Join(k.plane.dir, "pods/authority/ca.crt"), "https://"+p.http+"/readyz")
	status := fmt.Sprintf(`{"status":{"phase":"Running","conditions":[{"type":"Ready","status":%q}]}}`, map[bool]string{true: "True", false: "False"}[ready])
	if k.plane.call("PATCH", "pods/"+name+"/status", status, nil) == nil {
		p.ready = ready
	}
}

// start starts a pod's container in a directory that stands for its root file system.
func (k *kubelet) start(pod kubeObject, p *podProcess) error {
	root, container := filepath.Join(k.plane.dir, p.uid), pod.Spec.Containers[0]
	variables := map[string]string{"GSTATE_HTTP": p.http, "GSTATE_HEARTBEAT": "2s", "GSTATE_MEMORY_BUDGET": "512MiB", clitest.AsProgram: "1"}
	for _, volume := range pod.Spec.Volumes {
		var source kubeObject
		if claim := volume.PersistentVolumeClaim; claim != nil {
			if err := k.plane.call("GET", "persistentvolumeclaims/"+claim.ClaimName, "", &source); err != nil {
				return err
			}
			variables["GSTATE_DATA"] = filepath.Join(k.plane.dir, source.Metadata.UID)
		} else if volume.Secret != nil && k.plane.call("GET", "secrets/"+volume.Secret.SecretName, "", &source) == nil {
			for _, mount := range container.VolumeMounts {
				for file, content := range source.Data {
					if dir := filepath.Join(root, mount.MountPath); mount.Name == volume.Name {
						if err := cmp.Or(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, file), content, 0o600)); err != nil {
							return err
						}
					}
				}
			}
		}
	}
	for _, variable := range container.Env {
		value := regexp.MustCompile(`\$\(\w+\)`).ReplaceAllStringFunc(variable.Value, func(name string) string { return variables[name[2:len(name)-1]] })
		if ref := variable.ValueFrom.SecretKeyRef; ref != nil {
			var secret kubeObject
			_ = k.plane.call("GET", "secrets/"+ref.Name, "", &secret) // optional
			value = string(secret.Data[ref.Key])
		} else if ref := variable.ValueFrom.FieldRef; ref != nil && ref.FieldPath == "metadata.name" { // the machine has no zone
			value = pod.Metadata.Name
		} else if strings.HasPrefix(value, "/") {
			value = root + value
		}
		variables[variable.Name] = regexp.MustCompile(`[\w-]+\.gstate:7000`).ReplaceAllStringFunc(value, k.address)
	}
	args := []string{"run"}
	if len(container.Args) > 0 {
		args = slices.Clone(container.Args)
	}
	if i := slices.Index(args, "/data/member"); i >= 0 { // the image's GSTATE_DATA
		args[i] = variables["GSTATE_DATA"]
	}
	command := exec.Command(k.plane.program, args...)
	for name, value := range variables {
		command.Env = append(command.Env, name+"="+value)
	}
	exited, err := k.plane.startLogged(pod.Metadata.Name, command)
	if err == nil {
		p.command, p.exited = command, exited
	}
	return err
}

func (p *podProcess) stop(signal os.Signal) {
	if p.command != nil {
		_ = p.command.Process.Signal(signal) // it may have exited
		<-p.exited
		p.command = nil
	}
}

// address returns the loopback address that stands for an address in the cluster's network.
func (k *kubelet) address(name string) string {
	if k.addresses[name] == "" {
		k.addresses[name], k.spare = k.spare[0], k.spare[1:]
	}
	return k.addresses[name]
}

// readyMembers returns the names of the StatefulSet's ready pods. The caller holds k.mu.
func (k *kubelet) readyMembers() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.pods)), func(name string) bool {
		return !k.pods[name].ready || strings.Contains(name, "mirror")
	})
}

// locked calls f between two passes.
func (k *kubelet) locked(f func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
}

// trusting returns a client that trusts the certificates in a file.
func trusting(file string) *http.Client {
	roots := x509.NewCertPool()
	content, _ := os.ReadFile(file) // without it, requests fail
	roots.AppendCertsFromPEM(content)
	return &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
}

// probe reports whether url responds with status 200.
func probe(authority, url string) bool {
	client := trusting(authority)
	defer client.CloseIdleConnections()
	response, err := client.Get(url)
	return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
}

// call sends a request about a resource in the test's namespace, and decodes the response into result.
func (c *controlPlane) call(method, resource, body string, result any) error {
	request, err := http.NewRequest(method, c.url+"/api/v1/namespaces/test/"+resource, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		request.Header.Set("Content-Type", "application/strategic-merge-patch+json")
	}
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s", method, resource, bytes.TrimSpace(content))
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(content, result)
}
