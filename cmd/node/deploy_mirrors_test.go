package main

import (
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"example.com/gstate/cmd/node/internal/app"
)

const mirrorManifest = "kubernetes-mirrors.yaml"

// resource has the fields of a Kubernetes resource that the tests check.
type resource struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		Replicas *int
		Selector map[string]any
		Target   struct{ Kind, Name string } `yaml:"scaleTargetRef"`
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Containers []container
				Spread     []map[string]any `yaml:"topologySpreadConstraints"`
			}
		}
	}
}

type container struct {
	Env       []struct{ Name, Value string }
	Resources struct{ Requests, Limits map[string]string }
}

// resources returns the resources of a manifest, and its only workload.
func resources(t *testing.T, name string) (all []resource, workload resource) {
	t.Helper()
	decoder := yaml.NewDecoder(strings.NewReader(deployed(t)[name]))
	for {
		var r resource
		if err := decoder.Decode(&r); errors.Is(err, io.EOF) {
			return all, workload
		} else if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if all = append(all, r); len(r.Spec.Template.Spec.Containers) > 0 {
			workload = r
		}
	}
}

func (r resource) container() container { return r.Spec.Template.Spec.Containers[0] }

func (r resource) environment() map[string]string {
	variables := make(map[string]string)
	for _, variable := range r.container().Env {
		variables[variable.Name] = variable.Value
	}
	return variables
}

// selects reports whether the resource's selector matches the pods of a workload.
func (r resource) selects(workload resource) bool {
	selector := r.Spec.Selector
	if labels, ok := selector["matchLabels"].(map[string]any); ok {
		selector = labels
	}
	for key, value := range selector {
		if value != workload.Spec.Template.Metadata.Labels[key] {
			return false
		}
	}
	return len(selector) > 0
}

// A mirror in the members' disruption budget would let a drain evict a second member.
func TestSelectorsKeepMembersAndMirrorsApart(t *testing.T) {
	check := func(all []resource, own, other resource) {
		for _, r := range all {
			if r.Kind != "HorizontalPodAutoscaler" && (!r.selects(own) || r.selects(other)) {
				t.Errorf("%s %s has the selector %v", r.Kind, r.Metadata.Name, r.Spec.Selector)
			}
		}
	}
	ofMembers, members := resources(t, "kubernetes.yaml")
	ofMirrors, mirrors := resources(t, mirrorManifest)
	check(ofMembers, members, mirrors)
	check(ofMirrors, mirrors, members)
}

func TestAutoscalerControlsTheMirrors(t *testing.T) {
	all, mirrors := resources(t, mirrorManifest)
	if !slices.ContainsFunc(all, func(r resource) bool {
		return r.Spec.Target.Kind == mirrors.Kind && r.Spec.Target.Name == mirrors.Metadata.Name
	}) {
		t.Error("no autoscaler names the Deployment")
	}
	if mirrors.Spec.Replicas != nil || mirrors.container().Resources.Requests["cpu"] == "" {
		t.Error("an autoscaled Deployment needs a CPU request and no replica count")
	}
}

func TestMirrorsMatchTheMembers(t *testing.T) {
	_, members := resources(t, "kubernetes.yaml")
	_, mirrors := resources(t, mirrorManifest)
	peers := matched(`=([^,]+)`, members.environment()["GSTATE_PEERS"])
	if join := mirrors.environment()["GSTATE_JOIN"]; join != strings.Join(peers, ",") {
		t.Errorf("the mirrors join %s, and the members are at %v", join, peers)
	}
	if own, want := mirrors.container().Resources.Limits["memory"], members.container().Resources.Limits["memory"]; own != want {
		t.Errorf("the memory limit of a mirror is %s, and that of a member %s", own, want)
	}
}

func TestPodsUseZonesButDoNotNeedThem(t *testing.T) {
	for _, name := range []string{"kubernetes.yaml", mirrorManifest} {
		text := deployed(t)[name]
		label := matched(`GSTATE_ZONE\s+valueFrom: .*labels\['(.+)'\]`, text)
		if len(label) != 1 || !slices.Contains(matched(`topologyKey: (\S+)`, text), label[0]) {
			t.Errorf("%s does not spread its pods by the label in GSTATE_ZONE, %v", name, label)
		}
		// The scheduler ignores all constraints on a machine that lacks the label of one.
		_, workload := resources(t, name)
		if spread := workload.Spec.Template.Spec.Spread; len(spread) != 1 || spread[0]["whenUnsatisfiable"] != "ScheduleAnyway" {
			t.Errorf("%s has the constraints %v, want a single optional one", name, spread)
		}
	}
}

func TestMirrorsHaveNoSecretOfTheMembers(t *testing.T) {
	const secret = `(?:secretName:|secret(?:Key)?Ref: \{ name:) ([\w-]+)`
	files := deployed(t)
	own, members := matched(secret, files[mirrorManifest]), matched(secret, files["kubernetes.yaml"])
	if len(own) != 1 || len(members) == 0 || slices.Contains(members, own[0]) {
		t.Errorf("the mirrors have the secrets %v, and the members %v", own, members)
	}
}

// TestMirrorPodHasValidSettings runs the program with the variables of the image and the pod. It
// must accept the settings, and then fail on the missing certificate before it uses the network.
func TestMirrorPodHasValidSettings(t *testing.T) {
	variables := make(map[string]string)
	for _, assignment := range matched(`\b(GSTATE_\w+=\S+)`, deployed(t)["Dockerfile"]) {
		name, value, _ := strings.Cut(assignment, "=")
		variables[name] = value
	}
	_, mirrors := resources(t, mirrorManifest)
	maps.Copy(variables, mirrors.environment())
	for name, value := range variables {
		t.Setenv(name, value)
	}
	empty := t.TempDir()
	command := app.NewRootCommand("gstate")
	command.SetArgs([]string{"run", "--certs", empty, "--http", "127.0.0.1:0"})
	command.SetOut(io.Discard)
	command.SetErr(io.Discard)
	if err := command.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), empty) {
		t.Errorf("got %v, want an error about the certificate directory", err)
	}
}
