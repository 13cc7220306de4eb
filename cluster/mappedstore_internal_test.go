package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestEmptiedLogFileNeitherEndsTheProcessNorHangsTheNextCall covers a fault while bbolt reads its
// meta pages, which leaves a lock held. That is also why the test does not close the store.
func TestEmptiedLogFileNeitherEndsTheProcessNorHangsTheNextCall(t *testing.T) {
	for name, call := range map[string]func(stores) error{
		"first":  func(s stores) error { _, err := s.logs.FirstIndex(); return err },
		"last":   func(s stores) error { _, err := s.logs.LastIndex(); return err },
		"read":   func(s stores) error { return s.logs.GetLog(1, new(raft.Log)) },
		"append": func(s stores) error { return s.logs.StoreLog(&raft.Log{Index: 1}) },
		"delete": func(s stores) error { return s.logs.DeleteRange(1, 1) },
		"set":    func(s stores) error { return s.stable.Set(keyTerm, nil) },
		"get":    func(s stores) error { _, err := s.stable.Get(keyTerm); return err },
	} {
		var s stores
		file := filepath.Join(t.TempDir(), logFile)
		if err := errors.Join(s.openBolt(file, startupSnapshots{}, false, hclog.NewNullLogger()), os.Truncate(file, 0)); err != nil {
			t.Fatal(err)
		}
		if first, next := call(s), call(s); !errors.Is(first, ErrCorrupt) || next != first {
			t.Errorf("%s: %v, and then %v", name, first, next)
		}
	}
}
