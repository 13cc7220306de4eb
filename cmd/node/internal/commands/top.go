package commands

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/ctxutil"
)

func newTopCommand() *cobra.Command {
	var flags cli.ClientFlags
	var once bool
	var every time.Duration
	var limit int
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live load and latency of a cluster",
		Long: `top shows each member's role, how many revisions it is behind, its write rate
and mean write latency, and its round-trip time. Below that it shows the
latency of each write stage, as reported by the nodes in --addr, and the
top-level items that take the most memory. Only the leader reports the commit
stage. If there are mirrors, top shows their number and worst lag by member.

It also shows the busiest paths and callers of all members and mirrors, over
the last 10 seconds. "users.*" is the sum of the paths below users that are not
busy enough for a row. LIMITED/S counts requests above a caller's rate limit.

On a terminal, the display refreshes until you press q or Ctrl-C. Otherwise,
or with --once, top samples for one --every interval, prints the result and
exits. With --json it prints one object at once, with up to 50 rows per list.`,
		Example: `  node top
  node top --once --every 10s`,
		Args: cli.Arguments(),
	}
	cmd.Flags().BoolVar(&once, "once", false, "print one sample and exit, even on a terminal")
	cmd.Flags().DurationVar(&every, "every", time.Second, "`interval` between samples")
	cmd.Flags().IntVar(&limit, "limit", defaultTopRows, "`number` of paths, callers and subtrees to show")
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		if every < 100*time.Millisecond {
			return cli.Usagef(cmd, "--every %v: want 100ms or more", every)
		}
		if limit < 1 || limit > maxTopRows {
			return cli.Usagef(cmd, "--limit %d: want 1 to %d", limit, maxTopRows)
		}
		if flags.JSON {
			return takeSample(cmd.Context(), nodes).printJSON(cmd.OutOrStdout())
		}
		screen, ok := term.NewScreen(cmd.OutOrStdout())
		if ok && !once {
			ctx, quit := context.WithCancel(cmd.Context())
			defer quit()
			restore := screen.OnQuitKey(cmd.InOrStdin(), quit)
			defer restore()
			return liveTop(samples(ctx, nodes, every), screen, limit)
		}
		view := topView{limit: limit}
		for taken := range samples(cmd.Context(), nodes, every) {
			if view.next(taken); view.now.err != nil || !view.before.at.IsZero() {
				break
			}
		}
		if view.now.err != nil {
			return view.now.err
		}
		for _, r := range view.all() {
			if _, err := fmt.Fprintln(cmd.OutOrStdout(), r.Text); err != nil {
				return err
			}
		}
		return context.Cause(cmd.Context())
	})
	return cmd
}

// samples yields a sample immediately and then after each interval, until ctx is done.
func samples(ctx context.Context, nodes *client.Client, every time.Duration) iter.Seq[sample] {
	return func(yield func(sample) bool) {
		for ctx.Err() == nil && yield(takeSample(ctx, nodes)) {
			ctxutil.Sleep(ctx, every)
		}
	}
}

func liveTop(samples iter.Seq[sample], screen *term.Screen, limit int) error {
	defer screen.End()
	if err := screen.Begin(); err != nil {
		return err
	}
	view := topView{limit: limit}
	for taken := range samples {
		view.next(taken)
		if err := screen.Draw(&view, taken.at); err != nil {
			return err
		}
	}
	return nil
}

// sample is one poll of the cluster.
type sample struct {
	at time.Time
	// members is the result of one node's health poll of all members, and err is its error.
	members []api.MemberReport
	err     error
	// status is that of the queried node, and mirrors describes the mirrors of all members.
	// Each is zero if its request failed.
	status  api.Status
	mirrors []api.MirrorSummary
	// writes holds totals by member ID, and stages by node and write stage, for the nodes that
	// returned metrics. Both count from the node's start.
	writes map[string]latencyTotal
	stages map[nodeStage]latencyTotal
	// largest holds the root's largest children.
	largest []api.Subtree
	// load has the busiest paths and callers, unless loadErr is set.
	load    api.Load
	loadErr error
}

type nodeStage struct{ base, name string }

type latencyTotal struct{ writes, seconds float64 }

// totalIncrease returns the increase of one total between two samples. It returns zero if the total is new
// or has decreased, as after a restart.
func totalIncrease[K comparable](before, now map[K]latencyTotal, of K) latencyTotal {
	was, known := before[of]
	if !known || now[of].writes < was.writes {
		return latencyTotal{}
	}
	return latencyTotal{now[of].writes - was.writes, now[of].seconds - was.seconds}
}

// pollTimeout bounds the optional requests of a sample, so that one node cannot stall the display.
const pollTimeout = 2 * time.Second

// takeSample sends all its requests concurrently and waits for the slowest.
func takeSample(ctx context.Context, c *client.Client) sample {
	probe, cancel := context.WithTimeout(ctx, min(pollTimeout, c.Timeout())/2)
	defer cancel()
	_ = c.Connect(probe) // the survey also works without a quorum
	taken := sample{at: time.Now(), writes: make(map[string]latencyTotal), stages: make(map[nodeStage]latencyTotal)}
	var requests sync.WaitGroup
	requests.Go(func() { taken.members, taken.err = c.Survey(ctx) })
	requests.Go(func() {
		taken.status, _ = c.WithTimeout(min(pollTimeout, c.Timeout())).Status(ctx, client.AllowStale())
	})
	requests.Go(func() { taken.mirrors = pollMirrors(ctx, c, pollTimeout) })
	requests.Go(func() { taken.largest = largestItems(ctx, c) })
	requests.Go(func() { taken.load, taken.loadErr = c.Load(ctx) })
	metrics := make([][]byte, len(c.Addresses()))
	for i, node := range c.Nodes() {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, pollTimeout)
			defer cancel()
			metrics[i], _ = node.Do(ctx, http.MethodGet, "/metrics", nil)
		})
	}
	requests.Wait()
	for _, m := range taken.members {
		if m.Error == "" {
			taken.writes[m.ID] = latencyTotal{float64(m.Writes), m.WriteTime}
		}
	}
	for i, base := range c.Addresses() {
		taken.addStages(base, metrics[i])
	}
	return taken
}

// stageMetric matches the sum and count lines of the write stage metric.
var stageMetric = regexp.MustCompile(`(?m)^gstate_write_stage_seconds_(sum|count)\{stage="(\w+)"\} (\S+)$`)

// addStages parses a node's write stage metrics into s.
func (s *sample) addStages(base string, metrics []byte) {
	for _, match := range stageMetric.FindAllSubmatch(metrics, -1) {
		value, _ := strconv.ParseFloat(string(match[3]), 64)
		stage := nodeStage{base, string(match[2])}
		all := s.stages[stage]
		if string(match[1]) == "sum" {
			all.seconds = value
		} else {
			all.writes = value
		}
		s.stages[stage] = all
	}
}

// topView is the display state of top. Rates come from the difference between two samples.
type topView struct {
	before, now sample
	// limit is the length of each ranking, or 0 for the default.
	limit int
}

func (v *topView) next(taken sample) { v.before, v.now = v.now, taken }

// Rows returns at least one row, fitted to the given size. It shortens the rankings before it cuts off a table.
func (v *topView) Rows(width, height int, _ time.Time) []term.Row {
	fitted := *v
	rows := fitted.all()
	for fitted.limit = v.shown(maxTopRows) - 1; len(rows) > height && fitted.limit >= minTopRows; fitted.limit-- {
		rows = fitted.all()
	}
	rows = rows[:max(min(len(rows), height), 1)]
	for i, r := range rows {
		rows[i].Text = term.FitToWidth(r.Text, width)
	}
	return rows
}

// all returns the status line and the tables.
func (v *topView) all() []term.Row {
	if v.now.err != nil {
		return []term.Row{{Kind: term.RowWarning, Text: term.OneLine(v.now.err)}}
	}
	rows := []term.Row{{Kind: term.RowStatus, Text: v.title()}}
	for _, table := range []string{v.members(), mirrorSummaryTable(v.now.mirrors), v.paths(), v.callers(), v.largest(), v.stages()} {
		if table == "" {
			continue
		}
		heading, body, _ := strings.Cut(table, "\n")
		rows = append(rows, term.Row{Kind: term.RowSame, Text: ""}, term.Row{Kind: term.RowMore, Text: heading})
		for line := range strings.Lines(body) {
			rows = append(rows, term.Row{Kind: term.RowSame, Text: strings.TrimRight(line, " \n")})
		}
	}
	for i, m := range v.now.members {
		if m.Error != "" {
			rows[3+i].Kind = term.RowWarning // after the title, a blank row and the heading
		}
	}
	rows = slices.Insert(rows, 3+len(v.now.members), v.loadWarnings()...)
	if s := v.now.status; s.Role == mirrorRole {
		note := term.Row{Kind: term.RowSame, Text: mirrorNote(s)}
		if !s.Ready {
			note.Kind = term.RowWarning
		}
		rows = slices.Insert(rows, 1, note)
	}
	return rows
}

// latest returns the report with the highest revision. A mirror that reaches no member has only its own.
func (v *topView) latest() (latest api.MemberReport) {
	if s := v.now.status; s.Role == mirrorRole && s.Upstream == "" {
		latest = api.MemberReport{Term: s.Term, Revision: s.Revision, Items: s.Items}
	}
	for _, m := range v.now.members {
		if m.Error == "" && m.Revision >= latest.Revision {
			latest = m
		}
	}
	return latest
}

// title summarizes the leader and the size of the state.
func (v *topView) title() string {
	leader, latest := "no leader", v.latest()
	for _, m := range v.now.members {
		if m.Role == "leader" && m.Term >= latest.Term {
			leader = "leader " + m.ID
		}
	}
	return fmt.Sprintf("%s, term %d, revision %d, %s", leader, latest.Term, latest.Revision, term.Count(latest.Items, "item"))
}

func (v *topView) members() string {
	var rows []string
	for _, m := range v.now.members {
		if m.Error != "" {
			rows = append(rows, m.ID+"\tunreachable\t-\t-\t-\t-\t-")
			continue
		}
		role := m.Role
		if !m.Voter {
			role = "nonvoter"
		}
		rate, latency := v.rateAndLatency(totalIncrease(v.before.writes, v.now.writes, m.ID))
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%s\t%s",
			m.ID, role, yesNo[m.Ready], v.latest().Revision-m.Revision, rate, latency, milliseconds(m.RoundTrip)))
	}
	return term.Table("MEMBER\tROLE\tREADY\tBEHIND\tWRITES/S\tLATENCY\tROUND TRIP", rows)
}

// stages returns the table of write stages, summed over the nodes that returned metrics.
func (v *topView) stages() string {
	var rows []string
	for _, name := range []string{"queue", "forward", "commit", "apply"} {
		var all latencyTotal
		for stage := range v.now.stages {
			if stage.name == name {
				one := totalIncrease(v.before.stages, v.now.stages, stage)
				all = latencyTotal{all.writes + one.writes, all.seconds + one.seconds}
			}
		}
		rate, latency := v.rateAndLatency(all)
		rows = append(rows, name+"\t"+rate+"\t"+latency)
	}
	return term.Table("STAGE\tWRITES/S\tLATENCY", rows)
}

// rateAndLatency formats the write rate and mean latency. Both are "-" until the second sample.
func (v *topView) rateAndLatency(all latencyTotal) (rate, latency string) {
	if v.before.at.IsZero() {
		return "-", "-"
	}
	rate, latency = fmt.Sprintf("%.0f", all.writes/v.now.at.Sub(v.before.at).Seconds()), "-"
	if all.writes > 0 {
		latency = milliseconds(all.seconds / all.writes)
	}
	return rate, latency
}

// milliseconds formats a duration given in seconds.
func milliseconds(seconds float64) string { return fmt.Sprintf("%.1f ms", 1000*seconds) }
