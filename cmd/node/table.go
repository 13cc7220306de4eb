package main

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// table aligns a heading and rows whose columns are separated by tabs.
func table(heading string, rows []string) string {
	var text strings.Builder
	columns := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, heading)
	for _, row := range rows {
		fmt.Fprintln(columns, row)
	}
	columns.Flush() // writes to a strings.Builder cannot fail
	return text.String()
}
