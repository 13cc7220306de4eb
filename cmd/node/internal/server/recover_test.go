package server_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/serve/nodeflags"
	"example.com/gstate/internal/testkit/tier"
)

func TestRecoverReportsWhatItWouldDoAndDoesIt(t *testing.T) {
	tier.Long(t)
	clitest.RealTime(t)
	for _, storage := range []string{"bolt", "wal"} {
		t.Run(storage, func(t *testing.T) { recoverFrom(t, storage) })
	}
}

func recoverFrom(t *testing.T, storage string) {
	var config cluster.Config
	if storage == "wal" {
		if runtime.GOOS == "windows" {
			t.Skip("the wal log store does not run on Windows")
		}
		config.Storage = wal.Storage
	}
	addresses, err := proc.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "a")
	peers := []cluster.Peer{{ID: "a", Address: addresses[0]}, {ID: "b", Address: addresses[1]}, {ID: "c", Address: addresses[2]}}
	config.ID, config.Dir, config.Peers = "a", dir, peers
	node, err := cluster.Open(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	node.Close()
	if text := clitest.MustRun(t, "", "inspect", dir); !strings.Contains(text, `member "a"`) {
		t.Errorf("inspect says\n%s", text)
	}
	settings := []string{"--storage", storage, "--id", "a", "--data", dir, "--peers", (*nodeflags.PeerList)(&peers).String()}
	planned := clitest.MustRun(t, "", append([]string{"recover", "--dry-run"}, settings...)...)
	if !strings.Contains(planned, "unreachable: b, c;") || !strings.Contains(planned, "nothing was changed") {
		t.Errorf("it would do this:\n%s", planned)
	}
	done := clitest.MustRun(t, "", append([]string{"recover"}, settings...)...)
	if warning := "never received a write, so the new cluster is empty"; !strings.Contains(planned, warning) || !strings.Contains(done, warning) {
		t.Errorf("no warning about revision 0:\n%s%s", planned, done)
	}
	if _, err := os.Stat(dir + ".former"); err != nil || !strings.Contains(done, "created a one-node cluster") {
		t.Errorf("%v, and it has done this:\n%s", err, done)
	}
	clitest.Run(t.Context(), "", append([]string{"recover"}, settings...)...).Check(t, cli.ExitError, "", "this member bootstrapped cluster")
}

func TestHelpListsOnlyTheFlagsThatACommandAccepts(t *testing.T) {
	for _, command := range []string{"run", "init", "recover"} {
		_, flags, _ := strings.Cut(clitest.MustRun(t, "", command, "--help"), "\nFlags:\n")
		for flag, want := range map[string]bool{"--data": true, "--dev": command == "run", "--mirror": command == "run", "--until-input-ends": false} {
			listed := strings.Contains(flags, "   "+flag+" ") || strings.Contains(flags, "   "+flag+"[=true|false] ")
			if listed != want {
				t.Errorf("the help of %s lists %s: %v, want %v", command, flag, listed, want)
			}
		}
	}
}
