//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

func TestClusterSurvivesTheLossOfEveryDisk(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	d := newDisaster(t, t.TempDir())
	d.start()
	d.awaitReady()
	d.awaitBackup(d.set("x", "1"))
	first, _ := filepath.Glob(filepath.Join(d.store, "*.age"))
	if len(first) != 1 {
		t.Fatalf("the store holds %v", first)
	}
	older := clitest.File(t, "older", textOf(t, first[0]))
	d.token()
	lost := d.set("x", "2")
	d.awaitBackup(lost)
	if got := d.run("", "status"); !strings.Contains(got, fmt.Sprintf("old, revision %d, 2", lost)) {
		t.Errorf("status prints\n%s", got)
	}
	d.destroy()

	clitest.Run(t.Context(), "", "verify", older).Check(t, cli.ExitError, "", "--backup-identity")
	newest, _ := filepath.Glob(filepath.Join(d.store, fmt.Sprintf("*-r%d-*.age", lost)))
	damaged := strings.Replace(newest[0], fmt.Sprintf("-r%d-", lost), fmt.Sprintf("-r%d-", lost+1), 1)
	if err := os.WriteFile(damaged, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var verified struct {
		File    string
		Skipped []string
	}
	got := clitest.Run(t.Context(), "", "verify", d.store, "--json", "--backup-identity", d.identity)
	if json.Unmarshal([]byte(got.Stdout), &verified) != nil || !slices.Contains(newest, verified.File) ||
		len(verified.Skipped) != 1 || !strings.HasPrefix(verified.Skipped[0], filepath.Base(damaged)) {
		t.Errorf("verify prints %+v", got)
	}
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	if got := clitest.MustRun(t, "", "verify", d.store, "--backup-identity", d.identity); !strings.HasSuffix(got, "file "+verified.File+"\n") {
		t.Errorf("verify prints %q", got)
	}
	if got := clitest.Run(t.Context(), "", "verify", verified.File+".sha256"); got.Code != cli.ExitError || !strings.Contains(got.Stderr, "without .sha256") {
		t.Errorf("verify prints %+v", got)
	}
	if got := clitest.MustRun(t, textOf(t, older), "diff", "-", d.store, "--backup-identity", d.identity); got != "~ x: 1 -> 2\n" {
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
	early := clitest.Run(t.Context(), "", "set", "x", "3", "--addr", strings.Join(d.addresses, ","), "--timeout", "3s")
	if !strings.Contains(early.Stderr, "yet to restore") || strings.Contains(early.Stderr, "quorum") {
		t.Errorf("a write prints %q", early.Stderr)
	}
	d.run("", "restore", older, "--if-empty", "--backup-identity", identity)
	d.checkRestored("1", lost)
}
