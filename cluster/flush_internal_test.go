package cluster

import (
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// TestLogIsFlushedWithEachWrite checks that fsync is enabled, which killing a process cannot show.
// The store does not expose the setting, so the test inspects its bbolt handle.
func TestLogIsFlushedWithEachWrite(t *testing.T) {
	var s stores
	if err := s.openBolt(filepath.Join(t.TempDir(), logFile), startupSnapshots{}, false, hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	defer s.close()
	for name, store := range map[string]any{"log": s.logs, "stable state": s.stable} {
		if reflect.ValueOf(store.(*mappedStore).inner).Elem().FieldByName("conn").Elem().FieldByName("NoSync").Bool() {
			t.Errorf("the %s is not flushed", name)
		}
	}
}
