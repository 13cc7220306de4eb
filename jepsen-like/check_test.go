package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/rules"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/report"
)

// savedHistories holds the histories of past and injected bugs. Each directory lists exactly the rules
// that must report its history.
const savedHistories = "testdata"

// largeHistory is the compressed size in bytes above which only the slow tier checks a history.
const largeHistory = 30_000

func TestSavedBugsAreStillDetected(t *testing.T) {
	records, err := filepath.Glob(filepath.Join(savedHistories, "*", harness.RecordFile+"*"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no histories in %s, error %v", savedHistories, err)
	}
	for _, file := range records {
		dir := filepath.Dir(file)
		t.Run(filepath.Base(dir), func(t *testing.T) {
			info, err := os.Stat(filepath.Join(dir, harness.HistoryFile+".gz"))
			if err != nil {
				t.Fatal(err)
			}
			if info.Size() > largeHistory {
				tier.Slow(t)
			}
			record, err := harness.Load(dir)
			if err != nil {
				t.Fatal(err)
			}
			v, err := record.Judge()
			if err != nil {
				t.Fatal(err)
			}
			rules, err := os.ReadFile(filepath.Join(dir, "rules.txt"))
			if err != nil {
				t.Fatal(err)
			}
			want, noticed := strings.Fields(string(rules)), rulesOf(v)
			if !slices.Equal(noticed, want) {
				t.Errorf("violated rules are %v, want %v", noticed, want)
			}
		})
	}
}

// rulesOf returns the sorted names of the violated rules.
func rulesOf(v harness.Verdict) []string {
	var noticed []string
	for _, finding := range v.Violations {
		noticed = append(noticed, finding.Rule)
	}
	return slices.Compact(slices.Sorted(slices.Values(noticed)))
}

func TestCheckWritesReport(t *testing.T) {
	dir := copied(t, "fake-stale-update")
	var out, problems bytes.Buffer
	if status := run(t.Context(), []string{"check", dir}, &out, &problems); status != exitViolation {
		t.Fatalf("status %d, want %d\n%s%s", status, exitViolation, out.String(), problems.String())
	}
	want := "violated guarantee (stale-updates): " + rules.Guarantee("stale-updates") + "\nstale-updates: an update was accepted"
	if !strings.Contains(out.String(), want) || !strings.HasSuffix(out.String(), "violated a guarantee\n") {
		t.Errorf("it does not say what is wrong:\n%s", out.String())
	}
	for _, name := range []string{report.PageFile, report.SummaryFile, report.EDNFile} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Size() == 0 {
			t.Errorf("%s was not written: %v", name, err)
		}
	}
}

func TestCheckErrors(t *testing.T) {
	for _, test := range []struct {
		name string
		args []string
		want int
		says string
	}{
		{"nothing", nil, exitBroken, "usage"},
		{"help", []string{"-help"}, exitPass, "usage"},
		{"an unknown flag", []string{"-x"}, exitBroken, "-x"},
		{"an empty directory", []string{t.TempDir()}, exitBroken, harness.ErrNoRecord.Error()},
		{"a violation and an empty directory", []string{copied(t, "fake-lost-write"), t.TempDir()}, exitBroken, harness.ErrNoRecord.Error()},
	} {
		t.Run(test.name, func(t *testing.T) {
			var out, problems bytes.Buffer
			status := run(t.Context(), append([]string{"check"}, test.args...), &out, &problems)
			if status != test.want || !strings.Contains(problems.String(), test.says) {
				t.Errorf("status %d, want %d and %q in:\n%s", status, test.want, test.says, problems.String())
			}
		})
	}
}

// copied returns a writable copy of a saved history.
func copied(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(savedHistories, name))); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The run is kept whatever its outcome. Most runs this short are void.
func TestCheckKeptRealRun(t *testing.T) {
	tier.Slow(t)
	parent := t.ArtifactDir()
	var out bytes.Buffer
	args := strings.Fields("-time 2s -seed 1 -nemesis kill -keep")
	status := run(t.Context(), append(args, "-dir", parent), &out, &out)
	if status == exitBroken {
		t.Fatal(out.String())
	}
	kept, err := filepath.Glob(filepath.Join(parent, "*"))
	if err != nil || len(kept) != 1 {
		t.Fatalf("kept %v, error %v, want one directory", kept, err)
	}
	record, err := harness.Load(kept[0])
	if err != nil {
		t.Fatal(err)
	}
	if record.Config.Time != 2*time.Second || len(record.Samples) == 0 || record.Versions["github.com/hashicorp/raft"] == "" {
		t.Errorf("config %+v, %d samples, versions %v", record.Config, len(record.Samples), record.Versions)
	}
	if record.End.Problem == "" && record.Back == nil {
		t.Error("no backup was restored")
	}
	var again bytes.Buffer
	if got := run(t.Context(), []string{"check", kept[0]}, &again, &again); got != status || !strings.Contains(out.String(), again.String()) {
		t.Errorf("status %d, it was %d:\n%s\nthe run:\n%s", got, status, again.String(), out.String())
	}
}
