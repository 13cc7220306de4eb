package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"
)

// compareCommand is the argument that makes this program compare two runs.
const compareCommand = "compare"

// errWorse means that a ratio has dropped by more than the allowed share.
var errWorse = errors.New("worse than before")

// compare compares the ratios of a new run with those of an old one. Absolute figures of two runs are not
// comparable, but ratios to a system in the same run are.
func compare(args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench compare", flag.ContinueOnError)
	flags.SetOutput(out)
	against := flags.String("against", "raft", "reference system of the ratios")
	allowed := flags.Float64("allowed", 0.2, "share by which a ratio may drop")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() != 2 {
		return errors.New("compare takes two arguments: the old and the new results.json")
	}
	before, err := load(flags.Arg(0))
	if err != nil {
		return err
	}
	after, err := load(flags.Arg(1))
	if err != nil {
		return err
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
