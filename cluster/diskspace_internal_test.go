package cluster

import (
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestFullDiskIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	n := &Node{cfg: Config{Dir: t.TempDir(), DiskLow: 1, freeBytes: freeBytes}, log: hclog.New(&hclog.LoggerOptions{Output: &out})}
	if _, ok := freeBytes(n.cfg.Dir); !ok {
		t.Log("this system does not tell")
		return
	}
	for _, limit := range []uint64{1, 1 << 62, 1 << 62, 1, 1} {
		n.cfg.DiskLow = limit
		n.updateFreeSpace()
		if low := n.disk.low.Load(); low != (limit > 1) || n.disk.free.Load() == 0 {
			t.Errorf("with a limit of %d the disk is low: %v, free: %d", limit, low, n.disk.free.Load())
		}
	}
	if log := out.String(); strings.Count(log, "disk space is low") != 1 || strings.Count(log, "disk space has recovered") != 1 {
		t.Errorf("the log is\n%s", log)
	}
}
