package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
)

// resultsName is the name of the results file.
const resultsName = "results.json"

// results is the content of the results file.
type results struct {
	// Systems are in the order of -systems. The first is compared with the others.
	Systems []string
	// Series are in the order of their first measurement.
	Series []series
}

// series holds every measurement of one figure.
type series struct {
	Name, Unit string
	Less       bool
	// Values maps each system to its values, one per round.
	Values map[string][]float64
}

func (r *results) add(system string, figures []Figure) {
	for _, f := range figures {
		at := slices.IndexFunc(r.Series, func(s series) bool { return s.Name == f.Name })
		if at < 0 {
			at = len(r.Series)
			r.Series = append(r.Series, series{Name: f.Name, Unit: f.Unit, Less: f.Less, Values: map[string][]float64{}})
		}
		r.Series[at].Values[system] = append(r.Series[at].Values[system], f.Value)
	}
}

// median returns the median of a system's values, or false if it has none.
func (s series) median(system string) (float64, bool) {
	values := slices.Sorted(slices.Values(s.Values[system]))
	if len(values) == 0 {
		return 0, false
	}
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2, true
}

// ratio returns how many times better one system is than another, or false if that is undefined.
func (s series) ratio(one, other string) (float64, bool) {
	a, known := s.median(one)
	b, both := s.median(other)
	if s.Less {
		a, b = b, a
	}
	if !known || !both || b == 0 {
		return 0, false
	}
	return a / b, true
}

// table returns a Markdown table of the medians, and of the first system's ratio to each other system.
func (r results) table() string {
	var b strings.Builder
	first := r.Systems[0]
	fmt.Fprintf(&b, "| |")
	for i, system := range r.Systems {
		fmt.Fprintf(&b, " %s |", system)
		if i > 0 {
			fmt.Fprintf(&b, " %s is better |", first)
		}
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("---|", 2*len(r.Systems)-1))
	for _, s := range r.Series {
		fmt.Fprintf(&b, "| %s, %s |", s.Name, s.Unit)
		for i, system := range r.Systems {
			fmt.Fprintf(&b, " %s |", cell(s.median(system)))
			if i > 0 {
				fmt.Fprintf(&b, " %s |", times(s.ratio(first, system)))
			}
		}
		fmt.Fprintln(&b)
	}
	return b.String()
}

func cell(value float64, known bool) string {
	switch {
	case !known:
		return "-"
	case value >= 100:
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.3g", value)
}

func times(ratio float64, known bool) string {
	if !known {
		return "-"
	}
	return fmt.Sprintf("%.2fx", ratio)
}

func (r results) save(path string) error {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

func load(path string) (r results, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", path, err)
	}
	if len(r.Systems) == 0 {
		return r, fmt.Errorf("%s has no systems", path)
	}
	return r, nil
}

// plot draws median latency against write throughput, with one point for each number of writers. It writes
// no file if the writes experiment did not run on all nodes.
func (r results) plot(path string) error {
	p := plot.New()
	p.Title.Text = "writes of 128 bytes on three nodes"
	p.X.Label.Text, p.Y.Label.Text = "writes per second", "median latency in ms"
	p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
	var lines []any
	for _, system := range r.Systems {
		if points := r.points(system); len(points) > 0 {
			lines = append(lines, system, points)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if err := plotutil.AddLinePoints(p, lines...); err != nil {
		return fmt.Errorf("drawing %s: %w", path, err)
	}
	// The package widens the range of a single value by 1, which can take a logarithmic axis below 0.
	for _, axis := range []*plot.Axis{&p.X, &p.Y} {
		if axis.Min == axis.Max {
			axis.Min, axis.Max = axis.Min/2, axis.Max*2
		}
	}
	return p.Save(8*vg.Inch, 5*vg.Inch, path)
}

func (r results) points(system string) (points plotter.XYs) {
	for _, rate := range r.Series {
		for _, latency := range r.Series {
			if !strings.HasPrefix(rate.Name, "writes, ") || !strings.HasSuffix(rate.Name, "writers") || latency.Name != rate.Name+" p50" {
				continue
			}
			x, known := rate.median(system)
			y, both := latency.median(system)
			if known && both && x > 0 && y > 0 { // the axes are logarithmic
				points = append(points, plotter.XY{X: x, Y: y})
			}
		}
	}
	return points
}

// compareCommand is the argument that makes this program compare two runs.
const compareCommand = "compare"

// errWorse means that a ratio has dropped by more than the allowed share.
var errWorse = errors.New("worse than before")

// compare compares the ratios of a new run with those of an old one. Absolute figures of two runs are not
// comparable, but ratios to a system in the same run are. Given only one run, compare expects ratios of 1,
// as between two builds of one system.
func compare(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench compare", flag.ContinueOnError)
	flags.SetOutput(out)
	against := flags.String("against", "raft", "reference system of the ratios")
	allowed := flags.Float64("allowed", 0.2, "share by which a ratio may drop")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 1 && flags.NArg() != 2 {
		return errors.New("compare takes the old and the new results.json, or only the new one")
	}
	after, err := load(flags.Arg(flags.NArg() - 1))
	if err != nil {
		return err
	}
	before := after
	before.Systems = []string{*against} // a system's ratios to itself are 1
	if flags.NArg() == 2 {
		if before, err = load(flags.Arg(0)); err != nil {
			return err
		}
	}
	return after.against(before, *against, *allowed, out)
}

// against prints each ratio that both runs have, and returns errWorse if one has dropped by more than the
// allowed share. It ignores the 99th percentiles, which are too noisy in short loads.
func (r results) against(before results, other string, allowed float64, out io.Writer) (err error) {
	compared := 0
	for _, s := range r.Series {
		for _, old := range before.Series {
			was, known := old.ratio(before.Systems[0], other)
			is, both := s.ratio(r.Systems[0], other)
			if old.Name != s.Name || !known || !both || strings.HasSuffix(s.Name, "p99") {
				continue
			}
			compared++
			verdict := ""
			if is < was*(1-allowed) {
				verdict, err = "  worse", errWorse
			}
			fmt.Fprintf(out, "%-50s %6.2fx, was %6.2fx%s\n", s.Name, is, was, verdict)
		}
	}
	if compared == 0 {
		return fmt.Errorf("the results have no figure of %s in common", other)
	}
	return err
}
