package report

import (
	"errors"
	"path/filepath"
	"testing"

	"example.com/gstate/jepsen-like/internal/run/harness"
)

// savedRuns is the directory of the module's saved runs.
const savedRuns = "../../../testdata"

// keptRun checks a saved run, and keeps it in dir as the harness would.
func keptRun(t *testing.T, name, dir string) (harness.Record, harness.Verdict) {
	t.Helper()
	record, err := harness.Load(filepath.Join(savedRuns, name))
	if err != nil {
		t.Fatal(err)
	}
	record.Config.Command = "go -C jepsen-like run . -seed=1"
	v, err := record.Judge()
	err = errors.Join(err, record.Save(dir), record.SaveHistory(dir))
	if err != nil {
		t.Fatal(err)
	}
	return record, v
}
