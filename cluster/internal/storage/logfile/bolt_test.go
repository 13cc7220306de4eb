package logfile

import (
	"path/filepath"
	"reflect"
	"testing"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/storage/datadir"
)

// TestLogIsFlushedWithEachWrite checks that fsync is enabled, which killing a process cannot show.
// The store does not expose the setting, so the test inspects its bbolt handle.
func TestLogIsFlushedWithEachWrite(t *testing.T) {
	store, err := openBolt(filepath.Join(t.TempDir(), datadir.BoltFile), 0, false, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if reflect.ValueOf(store.(*mappedStore).inner).Elem().FieldByName("conn").Elem().FieldByName("NoSync").Bool() {
		t.Error("the log and the stable state are not flushed")
	}
}
