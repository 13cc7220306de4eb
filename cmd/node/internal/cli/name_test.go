package cli

import "testing"

func TestHintsUseGoRun(t *testing.T) {
	for arg0, want := range map[string]string{
		"/var/folders/x/go-build1234/b001/exe/node":  "go run ./cmd/node",
		"/home/anna/.cache/go-build/4b/4b07-d/node":  "go run ./cmd/node",
		"/var/folders/x/go-build1234/b001/node.test": "node",
		"./node": "node",
	} {
		if got := Invocation(arg0, "node"); got != want {
			t.Errorf("%s is typed as %q", arg0, got)
		}
	}
}
