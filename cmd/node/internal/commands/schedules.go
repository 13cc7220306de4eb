package commands

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

const scheduleHeading = "STATE\tNEXT\tLAST FINISHED\tRESULT"

func newSchedulesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "schedules [PATH]",
		Aliases: []string{"schedule"},
		Short:   "Show and control periodic jobs",
		Long: `schedules lists the schedules at or below PATH, each with its next time and
the result of its last firing. A schedule is overdue if its next time has
passed and no instance has started the firing.

If PATH is itself a schedule, the whole error of a failed firing follows.`,
		Example: `  node schedules
  node schedules cron.report
  node schedules run cron.report`,
	}
	addPathAction(cmd, &cobra.Command{
		Use: "pause PATH", Short: "Stop starting a schedule's firings; one in progress continues", Example: "  node schedules pause cron.report",
	}, (*client.Client).PauseSchedule, "paused %s")
	addPathAction(cmd, &cobra.Command{
		Use: "resume PATH", Short: "Start a paused schedule's firings again", Example: "  node schedules resume cron.report",
	}, (*client.Client).ResumeSchedule, "resumed %s")
	addPathAction(cmd, &cobra.Command{
		Use:   "run PATH",
		Short: "Request one extra firing now",
		Long: `run requests one extra firing, even of a paused schedule. An instance that
runs the schedule starts it. run does not wait for that: 'node schedules PATH'
shows "run requested" until the firing has finished, and then its result.`,
		Example: "  node schedules run cron.report",
	}, (*client.Client).RunSchedule, "requested a firing of %s")
	view := &recipeView{plural: "schedules", kinds: []string{recipe.KindSchedule}, heading: scheduleHeading, row: scheduleRow, detail: scheduleDetail}
	return view.command(cmd)
}

func scheduleRow(r api.Recipe) string {
	s := r.Schedule
	if s == nil {
		return stateRow(scheduleHeading, r)
	}
	finished, result := "-", "-"
	if last := s.Last; last != nil {
		if finished, result = timeCell(last.Finished), "ok"; last.Error != "" {
			result = "failed: " + textCell(last.Error)
		}
		if last.Manual {
			result = "(manual) " + result
		}
	}
	return strings.Join([]string{scheduleState(s), timeCell(s.Next), finished, result}, "\t")
}

func scheduleState(s *api.ScheduleState) string {
	var states []string
	add := func(applies bool, state string) {
		if applies {
			states = append(states, state)
		}
	}
	add(s.Paused, "paused")
	add(s.Running, "running")
	add(s.Overdue >= 1, "overdue")
	add(s.Attempts > 1, fmt.Sprintf("attempt %d", s.Attempts))
	add(s.Requested, "run requested")
	add(s.Next.IsZero(), "ended")
	return cmp.Or(strings.Join(states, ", "), "idle")
}

func scheduleDetail(_ context.Context, _ *client.Client, _ tree.Path, r api.Recipe) (string, error) {
	switch s := r.Schedule; {
	case s == nil:
		return textBlock(r.State), nil
	case s.Last != nil && s.Last.Error != "":
		return fmt.Sprintf("the firing of %s failed:\n%s", timeCell(s.Last.Time), textBlock(s.Last.Error)), nil
	}
	return "", nil
}
