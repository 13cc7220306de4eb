//go:build unix

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// mockKubectl defines kubectl and sleep as shell functions. The template's image is $TEMPLATE. The image cli
// has the CLI, and a pod with any other image stays in the status $STATUS. The file patches records all pods.
const mockKubectl = `
polls=0
sleep() { polls=$((polls + 1)); [ $polls -lt 1000 ] || { echo hung; exit 9; }; }
kubectl() {
	case "$*" in
	*spec.replicas*) echo 0 ;;
	"get statefulset"* | "get pvc"* | describe*) echo {} ;;
	patch*)
		cat >/dev/null
		echo "$8" | tee -a patches
		case $8 in *'"image": "cli"'*) echo cli ;; *) echo "$TEMPLATE" ;; esac >image ;;
	create*) cat >pod ;;
	delete*) rm pod ;;
	"get pod"*)
		read -r running <image
		if [ "$running" != cli ]; then echo "$STATUS"
		elif grep -q /damaged pod; then echo Failed:1
		else echo Running:0; fi ;; # a sidecar keeps running
	logs*) if grep -q cli image; then echo "--dry-run"; fi ;;
	*) exit 9 ;;
	esac
}
`

func TestOfflineScriptGivesTheVolumeOnlyToTheCLI(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, c := range []struct {
		template, status, args, output string
		code, mounts                   int
	}{
		{"cli", "", "gstate-1 recover", "--dry-run", 0, 1},
		{"cli", "", "gstate-1 inspect /damaged", "--dry-run", 1, 1},
		{"service", "Running:", "--image cli gstate-1 recover", "--dry-run", 0, 1},
		{"service", "Running:", "gstate-1 inspect /data/member", "--image", 1, 0},
		{"service", "Failed:1", "gstate-1 recover", "--image", 1, 0},
		{"service", "Succeeded:0", "gstate-1 recover", "--image", 1, 0},
		{"service", "Pending:", "--image misspelled gstate-1 recover", "has not started", 1, 0},
	} {
		args := append([]string{"-c", mockKubectl + deployed(t)["kubernetes-offline.sh"], "offline"}, strings.Fields(c.args)...)
		script := exec.CommandContext(t.Context(), "sh", args...)
		script.Dir, script.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH"), "TEMPLATE=" + c.template, "STATUS=" + c.status}
		output, err := script.CombinedOutput()
		if script.ProcessState.ExitCode() != c.code || !strings.Contains(string(output), c.output) {
			t.Errorf("%+v: %v\n%s", c, err, output)
		}
		patches := textOf(t, filepath.Join(script.Dir, "patches"))
		if strings.Count(patches, `"data-gstate-1"`) != c.mounts {
			t.Errorf("%+v: the pods are\n%s", c, patches)
		}
		for decoder := json.NewDecoder(strings.NewReader(patches)); decoder.More(); {
			var patch json.RawMessage
			if err := decoder.Decode(&patch); err != nil {
				t.Fatalf("%v in\n%s", err, patches)
			}
			// Mounts and init containers may need the member's name or variables, which only its own pod has.
			for _, field := range []string{"env", "volumeMounts", "initContainers"} {
				if strings.Contains(string(patch), `"`+field+`": null`) == strings.Contains(string(patch), `"data-gstate-1"`) {
					t.Errorf("only the pod with the volume must keep %s: %s", field, patch)
				}
			}
		}
		if _, err := os.Stat(filepath.Join(script.Dir, "pod")); err == nil {
			t.Errorf("%+v: a pod is left", c)
		}
	}
}
