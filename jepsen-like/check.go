package main

import (
	"context"
	"flag"
	"fmt"
	"io"

	"example.com/gstate/jepsen-like/harness"
	"example.com/gstate/jepsen-like/report"
)

// check checks kept runs with the current checkers and rewrites their reports. It returns the worst
// status.
func check(_ context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("jepsen-like check", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.Usage = func() { fmt.Fprintln(stderr, "usage: jepsen-like check DIR...") }
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	if flags.NArg() == 0 {
		flags.Usage()
		return exitBroken
	}
	worst := exitPass
	for _, dir := range flags.Args() {
		status, err := checkOne(dir, stdout)
		if err != nil {
			fmt.Fprintf(stderr, "jepsen-like: check %s: %v\n", dir, err)
			status = exitBroken
		}
		if severity[status] > severity[worst] {
			worst = status
		}
	}
	return worst
}

// severity orders the exit statuses. A broken run ranks highest because it may hide a violation.
var severity = map[int]int{exitPass: 0, exitVoid: 1, exitViolation: 2, exitBroken: 3}

func checkOne(dir string, out io.Writer) (status int, err error) {
	record, err := harness.Load(dir)
	if err != nil {
		return 0, err
	}
	v, err := record.Judge()
	if err != nil {
		return 0, err
	}
	record.Print(out, v)
	return statuses[v.Outcome()], report.Write(dir, record, v)
}
