package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
)

func TestRecoverReportsWhatItWouldDoAndDoesIt(t *testing.T) {
	for _, storage := range []string{"bolt", "wal"} {
		t.Run(storage, func(t *testing.T) { recoverFrom(t, storage) })
	}
}

func recoverFrom(t *testing.T, storage string) {
	var config cluster.Config
	if storage == "wal" {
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
	if text := mustRun(t, "", "inspect", dir); !strings.Contains(text, `member "a"`) {
		t.Errorf("inspect says\n%s", text)
	}
	settings := []string{"--storage", storage, "--id", "a", "--data", dir, "--peers", (*cli.PeerList)(&peers).String()}
	planned := mustRun(t, "", append([]string{"recover", "--dry-run"}, settings...)...)
	if !strings.Contains(planned, "unreachable: b, c;") || !strings.Contains(planned, "nothing was changed") {
		t.Errorf("it would do this:\n%s", planned)
	}
	done := mustRun(t, "", append([]string{"recover"}, settings...)...)
	if _, err := os.Stat(dir + ".former"); err != nil || !strings.Contains(done, "created a one-node cluster") {
		t.Errorf("%v, and it has done this:\n%s", err, done)
	}
	runProgram(t.Context(), "", append([]string{"recover"}, settings...)...).check(t, cli.ExitError, "", "this member bootstrapped cluster")
}
