package harness

import (
	"bytes"
	"compress/gzip"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// loadSaved loads one of the module's saved runs, whose files are compressed.
func loadSaved(t *testing.T, name string) Record {
	t.Helper()
	record, err := Load(filepath.Join("..", "..", "..", "testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return record
}

// save saves a run in a new directory.
func save(t *testing.T, record Record) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := errors.Join(record.Save(dir), record.SaveHistory(dir)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestSavedRunLoadsUnchanged(t *testing.T) {
	for _, name := range []string{"fake-lost-write", "fake-stale-value", "fake-merging-restore", "fake-never-ready", "fake-crashing"} {
		t.Run(name, func(t *testing.T) {
			record := loadSaved(t, name)
			loaded, err := Load(save(t, record))
			if err != nil || !reflect.DeepEqual(loaded, record) {
				t.Errorf("%d events were loaded, %d saved, or the records differ; error %v", len(loaded.Events), len(record.Events), err)
			}
		})
	}
}

func TestBrokenRunPrintsItsViolations(t *testing.T) {
	record := loadSaved(t, "fake-lost-write")
	record.Failure = "pause of a: the signal is lost"
	loaded, err := Load(save(t, record))
	if err != nil {
		t.Fatal(err)
	}
	verdict, err := loaded.Judge()
	if err != nil || verdict.Outcome() != Broken {
		t.Fatalf("outcome %v, error %v, want %v", verdict.Outcome(), err, Broken)
	}
	var printed bytes.Buffer
	loaded.Print(&printed, verdict)
	for _, want := range []string{"inserts: lost write", "\nbroken: " + record.Failure, "\nBROKEN: "} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("%q is missing from:\n%s", want, printed.String())
		}
	}
}

func TestLoadErrors(t *testing.T) {
	record := loadSaved(t, "fake-lost-write")
	file, err := os.ReadFile(filepath.Join(save(t, record), HistoryFile))
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name string
		hurt func(dir string) error
		is   error
		says string
	}{
		{"no record", func(dir string) error { return os.Remove(filepath.Join(dir, RecordFile)) }, ErrNoRecord, RecordFile + ":"},
		{"half a record", func(dir string) error { return os.Truncate(filepath.Join(dir, RecordFile), 100) }, nil, RecordFile},
		{"an empty record", func(dir string) error { return os.Truncate(filepath.Join(dir, RecordFile), 0) }, ErrNoRecord, "0 records"},
		{"a record of nothing", func(dir string) error { return os.WriteFile(filepath.Join(dir, RecordFile), []byte("{}"), 0o600) }, ErrNoRecord, "0 nodes"},
		{"a record without dumps", func(dir string) error {
			return os.WriteFile(filepath.Join(dir, RecordFile), []byte(`{"nodes":["a","b"],"config":{"workloads":["all"]}}`), 0o600)
		}, ErrNoRecord, "lists 2 nodes but has 0 final dumps"},
		{"an unknown workload", func(dir string) error {
			return os.WriteFile(filepath.Join(dir, RecordFile), []byte(`{"nodes":["a","b"],"config":{"workloads":["x"]},"end":{"problem":"stuck"}}`), 0o600)
		}, nil, `unknown workload: "x"`},
		{"no history", func(dir string) error { return os.Remove(filepath.Join(dir, HistoryFile)) }, os.ErrNotExist, HistoryFile},
		{"half a line", func(dir string) error { return os.Truncate(filepath.Join(dir, HistoryFile), 1000) }, nil, HistoryFile + ", value"},
		{"a line is missing", func(dir string) error {
			_, rest, _ := strings.Cut(string(file), "\n")
			return os.WriteFile(filepath.Join(dir, HistoryFile), []byte(rest), 0o600)
		}, history.ErrInvalid, "found event 1, want event 0"},
		{"the last lines are missing", func(dir string) error {
			return os.WriteFile(filepath.Join(dir, HistoryFile), []byte(strings.Join(strings.SplitAfter(string(file), "\n")[:9], "")), 0o600)
		}, history.ErrInvalid, "it has 9 events"},
		{"invalid gzip data", func(dir string) error {
			path := filepath.Join(dir, HistoryFile)
			return os.Rename(path, path+".gz")
		}, gzip.ErrHeader, HistoryFile + ".gz"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := save(t, record)
			if err := test.hurt(dir); err != nil {
				t.Fatal(err)
			}
			_, err := Load(dir)
			if err == nil || !strings.Contains(err.Error(), test.says) || test.is != nil && !errors.Is(err, test.is) {
				t.Errorf("error %v, want %v that says %q", err, test.is, test.says)
			}
		})
	}
}
