package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
)

const (
	// defaultTopRows and maxTopRows are the default and the largest length of the rankings.
	defaultTopRows, maxTopRows = 5, 50
	// minTopRows is the length to which a short terminal may reduce them.
	minTopRows = 2
	// maxNameWidth keeps a long name from pushing the figures off the screen.
	maxNameWidth = 40
)

// largestItems returns the root's largest children by memory, or nil if the request fails.
func largestItems(ctx context.Context, c *client.Client) []api.Subtree {
	sizes, _ := c.Sizes(ctx, nil, 1, maxTopRows)
	return sizes.Children
}

// shown returns how many of the n rows of a ranking to show.
func (v *topView) shown(n int) int { return min(n, cmp.Or(v.limit, defaultTopRows)) }

// largest returns the table of the largest top-level items.
func (v *topView) largest() string {
	var rows []string
	for _, s := range v.now.largest[:v.shown(len(v.now.largest))] {
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s", term.Path(s.Path), s.Items, term.ByteSize(s.Memory)))
	}
	return term.Table("LARGEST\tITEMS\tMEMORY", rows)
}

const loadHeading = "\tWRITES/S\tREADS/S\tWATCHES\tEVENTS/S"

// paths returns the table of the busiest paths, or "" for an idle cluster.
func (v *topView) paths() string {
	return v.loadTable("PATH"+loadHeading, v.now.load.Paths, func(r api.LoadRow) string {
		if r.Others && r.Name != "" {
			return loadCells(term.Path(r.Name)+".*", r)
		}
		return loadCells(pathOrRootText(r.Name), r)
	})
}

// callers returns the table of the busiest callers, or "" for an idle cluster.
func (v *topView) callers() string {
	return v.loadTable("CALLER"+loadHeading+"\tLIMITED/S", v.now.load.Callers, func(r api.LoadRow) string {
		return loadCells(term.EscapeUnprintable(r.Name), r) + "\t" + loadRate(r.Limited)
	})
}

func (v *topView) loadTable(heading string, all []api.LoadRow, format func(api.LoadRow) string) string {
	if len(all) == 0 {
		return ""
	}
	var rows []string
	for _, r := range all[:v.shown(len(all))] {
		rows = append(rows, format(r))
	}
	return term.Table(heading, rows)
}

func loadCells(name string, r api.LoadRow) string {
	if r.Others && r.Name == "" {
		name = "(others)"
	}
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%s", term.FitToWidth(name, maxNameWidth), loadRate(r.Writes), loadRate(r.Reads), r.Watches, loadRate(r.Events))
}

func loadRate(perSecond float64) string {
	if perSecond >= 10 {
		return fmt.Sprintf("%.0f", perSecond)
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", perSecond), ".0")
}

// loadWarnings says what the tables of paths and callers lack.
func (v *topView) loadWarnings() (rows []term.Row) {
	warn := func(format string, args ...any) {
		rows = append(rows, term.Row{Kind: term.RowWarning, Text: term.EscapeUnprintable(fmt.Sprintf(format, args...))})
	}
	if v.now.loadErr != nil {
		warn("no paths and callers: %s", term.OneLine(v.now.loadErr))
	}
	for _, m := range v.now.load.Missing {
		warn("paths and callers exclude %s: %s", m.ID, m.Error)
	}
	if n := v.now.load.MissingMirrors; n > 0 {
		warn("paths and callers exclude %s: too slow", term.Count(n, "mirror"))
	}
	return rows
}

// printJSON prints a sample as one object.
func (s sample) printJSON(out io.Writer) error {
	if err := cmp.Or(s.err, s.loadErr); err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(struct {
		api.Load
		Largest []api.Subtree      `json:"largest"`
		Members []api.MemberReport `json:"members"`
	}{s.load, append([]api.Subtree{}, s.largest...), s.members})
}
