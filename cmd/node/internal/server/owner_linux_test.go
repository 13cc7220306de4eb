package server_test

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// owners returns the owner of everything in dir.
func owners(t *testing.T, dir string) map[string]uint32 {
	found := map[string]uint32{}
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			found[path] = info.Sys().(*syscall.Stat_t).Uid
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestRootLeavesAnotherUsersDataAlone(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create another user's files")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := filepath.Join(t.TempDir(), "data")
	run := clitest.SingleNode(t, dir)
	start := func() {
		node := clitest.Start(t, append(run, "--until-input-ends")...)
		node.Await(t, clitest.ReadyLine)
		node.Input.Close()
		node.Wait()
	}
	start()
	rejects := func(args ...string) {
		t.Helper()
		for path := range owners(t, dir) {
			must(os.Chown(path, 54321, 54321))
		}
		before := owners(t, filepath.Dir(dir))
		clitest.Run(clitest.Context(t), "", args...).Check(t, cli.ExitError, "", "sudo -u '#54321'")
		if after := owners(t, filepath.Dir(dir)); !maps.Equal(before, after) {
			t.Errorf("%v changed the files from %v to %v", args, before, after)
		}
	}
	recovery := append([]string{"recover", "--cluster", "new"}, run[1:]...)
	rejects(run...)
	rejects(recovery...)
	rejects(append(recovery, "--dry-run")...)

	// A node that has been running as root on such data keeps starting.
	must(os.WriteFile(filepath.Join(dir, "snapshots", "of-root"), nil, 0o600))
	start()

	must(os.Mkdir(filepath.Join(dir, "diverged"), 0o700))
	rejects("rejoin", dir)
	must(os.Mkdir(filepath.Join(dir, "recovered"), 0o700))
	must(os.Rename(filepath.Join(dir, "identity.json"), filepath.Join(dir, "recovered", "identity.json")))
	rejects(recovery...)
}
