package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/rules"
	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// The files of a report.
const (
	PageFile    = "report.html"
	SummaryFile = "summary.json"
	EDNFile     = "history.edn"
)

// Write writes the report of a run to dir, replacing any earlier one. Calls for one directory must
// not overlap.
func Write(dir string, r harness.Record, v harness.Verdict) error {
	p := pageOf(r, v)
	p.Dir = dir
	summary, err := json.MarshalIndent(p.Summary, "", "\t")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, SummaryFile), append(summary, '\n'), 0o644); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	edn, err := os.Create(filepath.Join(dir, EDNFile))
	if err == nil {
		err = errors.Join(history.WriteEDN(edn, r.Events), edn.Close())
	}
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	if err := writeDrawings(dir, p.Drawings); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	for _, crash := range r.Crashes {
		p.Crashes = append(p.Crashes, crashOf(dir, crash))
	}
	if p.Files, err = filesIn(dir); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	var html bytes.Buffer
	if err := p.render(&html); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return os.WriteFile(filepath.Join(dir, PageFile), html.Bytes(), 0o644)
}

// writeDrawings writes the checkers' own visualizations, and removes those of an earlier report.
func writeDrawings(dir string, drawings []drawing) error {
	old, err := filepath.Glob(filepath.Join(dir, "finding-*.html"))
	if err != nil {
		return err
	}
	for _, path := range old {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	for _, d := range drawings {
		if len(d.Finding.Drawing) == 0 {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, d.ID+".html"), d.Finding.Drawing, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// filesIn lists the other entries of dir, with a trailing slash on directories.
func filesIn(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	var names []string
	for _, entry := range entries {
		switch {
		case entry.Name() == PageFile:
		case entry.IsDir():
			names = append(names, entry.Name()+"/")
		default:
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// page is the data of the HTML template.
type page struct {
	Summary  Summary
	Headline string
	Drawings []drawing
	Chart    chart
	// Dir is the run directory, and Files are its entries.
	Dir     string
	Files   []string
	Crashes []crash
	// Count is the number of operations, and Findings the number of violations.
	Count, Findings int
}

const shownOutages = 10

// Outages returns the longest outages.
func (p page) Outages() []Outage {
	return p.Summary.Outages[:min(len(p.Summary.Outages), shownOutages)]
}

// First returns the first finding, or nil.
func (p page) First() *drawing {
	if len(p.Drawings) == 0 {
		return nil
	}
	return &p.Drawings[0]
}

func pageOf(r harness.Record, v harness.Verdict) page {
	operations := operationsOf(r.Events)
	a := drawer{record: r, operations: map[int64]operation{}, end: duration(r.Events)}
	for _, o := range operations {
		a.operations[o.Number] = o
	}
	v.Violations = slices.SortedStableFunc(slices.Values(v.Violations), func(x, y checker.Finding) int {
		return cmp.Compare(a.moment(x), a.moment(y))
	})
	summary := summarize(r, v, operations, a.moment)
	a.faults, a.colors = summary.Faults, colorsOf(summary.Faults)
	drawings := a.draw(v.Violations)
	return page{
		Summary:  summary,
		Headline: headline(summary),
		Drawings: drawings,
		Chart:    chartOf(r, summary, operations, drawings, a.colors),
		Count:    len(operations),
		Findings: len(v.Violations),
	}
}

// headline summarizes the verdict in a sentence.
func headline(s Summary) string {
	switch s.Verdict {
	case harness.Broken:
		return "The harness failed. Any violation below may be a consequence of that failure."
	case harness.Violation:
		return fmt.Sprintf("The cluster violated %s.", plural(len(s.Rules), "guarantee"))
	case harness.Void:
		return "Inconclusive: no violation was found, but the run tested too little."
	}
	acknowledged := 0
	for _, o := range s.Operations {
		if o.Function.Writes() {
			acknowledged += o.OK
		}
	}
	return fmt.Sprintf("No violation was found: %s acknowledged, %s injected.",
		plural(acknowledged, "write"), plural(len(s.Faults), "fault"))
}

func plural(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

var (
	//go:embed page.html
	pageText string
	//go:embed page.css
	styleText string
	//go:embed page.js
	scriptText string

	pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
		"guarantee": rules.Guarantee,
		"label":     rules.Label,
		"seconds":   seconds,
		"length":    length,
		"plural":    plural,
		"style":     func() template.CSS { return template.CSS(styleText) },
		"script":    func() template.JS { return template.JS(scriptText) },
	}).Parse(pageText))
)

func (p page) render(w io.Writer) error { return pageTemplate.Execute(w, p) }

// shownLog is the number of log bytes on the page: enough for a panic message and the first
// goroutines.
const shownLog = 4096

// crash is an unexpected exit, with the part of the node's log that explains it.
type crash struct{ Text, Log string }

// crashOf reads the node's log from the run directory, which may have moved. The log is optional.
func crashOf(dir string, c nodes.Crash) crash {
	log, err := os.ReadFile(filepath.Join(dir, filepath.Base(c.Log)))
	if err != nil {
		return crash{Text: c.String()}
	}
	return crash{c.String(), string(excerpt(log))}
}

// excerpt returns the log from the last panic on, or else its tail.
func excerpt(log []byte) []byte {
	start := max(bytes.LastIndex(log, []byte("\npanic: ")), bytes.LastIndex(log, []byte("\nfatal error: ")))
	if start < 0 {
		start = max(0, len(log)-shownLog)
	}
	return bytes.TrimSpace(log[start:min(len(log), start+shownLog)])
}
