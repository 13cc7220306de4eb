package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
	"github.com/spf13/cobra"
)

const queueHeading = "WAITING\tRUNNING\tDELAYED\tDEAD\tOLDEST\tPUT/S\tDONE/S\tSTATE"

func newQueuesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "queues [PATH]",
		Aliases: []string{"queue"},
		Short:   "Show and control work queues and their dead letters",
		Long: `queues lists the queues at or below PATH, and counts their tasks by state.
OLDEST is how long the oldest waiting task has waited. PUT/S and DONE/S are
the tasks per second that were added and finished in the whole cluster during
the last minute. An empty queue is listed while it has workers, and for an hour
after its last task. A node measures the rates of about 2,500 queues that are
active in the same minute; further queues show "-".

If PATH is itself a queue, its workers and its first dead letters follow. The
workers are those of Jobs.Work; callers of Take and HTTP workers are not listed.
A crashed instance stays listed for 15 s, or for the queue's TTL if that is
shorter.

Quote a PATH that is also the name of a subcommand: '"tasks"'.`,
		Example: `  node queues
  node queues jobs.mail
  node queues tasks jobs.mail --state dead
  node queues retry jobs.mail --all`,
	}
	cmd.AddCommand(newTasksCommand(), newRetryCommand(), newCancelCommand(), newPurgeCommand())
	pause := &cobra.Command{
		Use:   "pause PATH",
		Short: "Stop delivering a queue's tasks",
		Long: `pause stops the delivery of tasks on all nodes until resume. Running tasks
continue, and new ones are accepted. An empty queue stores nothing, so pause
also accepts a PATH that does not exist. Queues below PATH are not paused.

If pause fails at a quota, remove the quota, pause the queue, and set the quota
again.`,
		Example: "  node queues pause jobs.mail",
	}
	addPathAction(cmd, pause, pauseQueue(pause), "paused %s")
	cmd.AddCommand(newResumeCommand())
	view := &recipeView{plural: "queues", kinds: []string{recipe.KindQueue}, heading: queueHeading, row: queueRow, detail: queueDetail}
	return view.command(cmd)
}

// pauseQueue returns the action of cmd. It warns about an unused path, because after a typing error the real queue keeps running.
func pauseQueue(cmd *cobra.Command) pathAction {
	return func(nodes *client.Client, ctx context.Context, path tree.Path, options ...client.Option) (api.Intervention, error) {
		_, lookup := nodes.Recipe(ctx, path, 1)
		done, err := nodes.PauseQueue(ctx, path, options...)
		if err == nil && (errors.Is(lookup, client.ErrNotFound) || errors.Is(lookup, client.ErrWrongKind)) {
			fmt.Fprintf(cmd.ErrOrStderr(), "no queue has been in use at %s recently, and queues below it are not paused; if the path is wrong, resume it and pause the right one\n", term.Path(path.String()))
		}
		return done, err
	}
}

func newResumeCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use: "resume PATH", Short: "Deliver a paused queue's tasks again", Example: "  node queues resume jobs.mail", Args: cli.Arguments("PATH"),
	}
	return intervene(cmd, &flags, "queues", func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		result, err := nodes.ResumeQueue(ctx, flags.Path, raw)
		if result.Affected == 0 {
			return "nothing was paused at " + term.Path(flags.Path.String()), err
		}
		return "resumed " + term.Path(flags.Path.String()), err
	})
}

func queueRow(r api.Recipe) string {
	q := r.Queue
	if q == nil {
		return stateRow(queueHeading, r)
	}
	oldest, rates, state := "-", "-\t-", "active"
	if q.Waiting > 0 {
		oldest = secondsCell(q.OldestAge)
	}
	if q.Rates != nil {
		rates = fmt.Sprintf("%.2f\t%.2f", q.Rates.Put, q.Rates.Done)
	}
	if q.Paused {
		state = "paused"
	}
	if q.Workers != nil {
		state += ", " + term.Count(q.Workers.Count, "worker") + " on " + term.Count(len(q.Workers.Nodes), "node")
	}
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%s\t%s\t%s", q.Waiting, q.Running, q.Delayed, q.Dead, oldest, rates, state)
}

func queueDetail(ctx context.Context, nodes *client.Client, path tree.Path, r api.Recipe) (string, error) {
	var tables []string
	if r.Queue != nil && r.Queue.Workers != nil {
		var rows []string
		for node, count := range r.Queue.Workers.Nodes {
			rows = append(rows, fmt.Sprintf("%s\t%d", textCell(node), count))
		}
		slices.Sort(rows)
		tables = append(tables, term.Table("NODE\tWORKERS", rows))
	}
	if r.Queue == nil || r.Queue.Dead == 0 {
		return strings.Join(tables, ""), nil
	}
	dead, err := listTasks(ctx, nodes, path, api.TaskDead, paging{limit: 10})
	text := taskTable(dead.Tasks)
	if more := r.Queue.Dead - len(dead.Tasks); more > 0 {
		text += fmt.Sprintf("\n… and %d more, which the subcommand tasks lists", more)
	}
	return strings.Join(append(tables, text), "\n\n"), err
}

// registerState adds the flag --state, which takes one of the given states.
func registerState(cmd *cobra.Command, verb string, required bool, states ...string) *string {
	state := cmd.Flags().String("state", "", verb+" the tasks in this state: `"+strings.Join(states, "|")+"`")
	cmd.Args = cobra.MatchAll(cmd.Args, func(cmd *cobra.Command, _ []string) error {
		if *state == "" && required {
			return cli.Usagef(cmd, "--state is required: one of %s", strings.Join(states, ", "))
		} else if *state != "" && !slices.Contains(states, *state) {
			return cli.Usagef(cmd, "--state %.40q: want one of %s", *state, strings.Join(states, ", "))
		}
		return nil
	})
	return state
}

func newTasksCommand() *cobra.Command {
	var flags cli.ClientFlags
	var pages paging
	cmd := &cobra.Command{
		Use:   "tasks PATH",
		Short: "List a queue's tasks and dead letters, and why they failed",
		Long: `tasks lists the tasks of the queue at PATH. REASON is why the last delivery
failed. The table shortens values and reasons; --json has whole reasons, and
all values but large ones. A task that changes its state during a long listing
can be missed or repeated. The listing also has the sequence of a task, and says
on which node and since when a task runs.`,
		Example: `  node queues tasks jobs.mail
  node queues tasks jobs.mail --state dead --limit 0 --json`,
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	state := registerState(cmd, "list only", false, api.TaskWaiting, api.TaskRunning, api.TaskDelayed, api.TaskDead)
	pages.register(cmd)
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		list, err := listTasks(cmd.Context(), nodes, flags.Path, *state, pages)
		if err != nil {
			return explainRecipe(err, "queues", flags.JSON)
		} else if flags.JSON {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(list)
		}
		return printPage(cmd, taskTable(list.Tasks), list.Next)
	})
	return cmd
}

// listTasks joins as many responses as the limit asks for.
func listTasks(ctx context.Context, nodes *client.Client, path tree.Path, state string, pages paging) (api.Tasks, error) {
	all := api.Tasks{Tasks: []api.Task{}, Next: pages.after}
	for {
		page, err := nodes.Tasks(ctx, path, state, all.Next, pages.left(len(all.Tasks)), client.AtRevision(all.Revision))
		all.Revision, all.Tasks, all.Next = cmp.Or(all.Revision, page.Revision), append(all.Tasks, page.Tasks...), page.Next
		if err != nil || all.Next == "" || pages.left(len(all.Tasks)) <= 0 {
			return all, err
		}
	}
}

func taskTable(tasks []api.Task) string {
	if len(tasks) == 0 {
		return "no tasks"
	}
	var rows []string
	for _, t := range tasks {
		state := textCell(t.State)
		if t.State == api.TaskDelayed {
			state += " until " + timeCell(t.Due)
		} else if t.Node != "" {
			state += " on " + textCell(t.Node) + " since " + timeCell(t.Started)
		}
		if t.Sequence != "" {
			state += " in sequence " + textCell(t.Sequence)
		}
		const valueWidth, reasonWidth = 40, 120
		rows = append(rows, fmt.Sprintf("%s\t%s\t%d\t%s\t%s", formatWord(t.Key), state, t.Deliveries,
			cmp.Or(term.FitToWidth(string(t.Value), valueWidth), "…"), cmp.Or(term.FitToWidth(t.Reason, reasonWidth), "-")))
	}
	return term.Table("KEY\tSTATE\tDELIVERIES\tVALUE\tREASON", rows)
}

const tasksListing = "queues tasks PATH"

func newRetryCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "retry PATH {KEY | --all}",
		Short: "Put dead letters back into their queue, or end a task's delay",
		Long: `retry moves the dead letter KEY back into the queue, where it gets all its
deliveries again. If KEY is a delayed task, it becomes available now.

--all moves every dead letter. That is not atomic: after an error, repeat it.`,
		Example: `  node queues retry jobs.mail 0000000000001042-0000
  node queues retry jobs.mail --all`,
	}
	all := cmd.Flags().Bool("all", false, "retry all dead letters")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 1 && !*all, len(args) == 2 && *all:
			return cli.Usagef(cmd, "retry needs either KEY or --all")
		case *all:
			return cli.Arguments("PATH")(cmd, args)
		}
		return cli.Arguments("PATH", "KEY")(cmd, args)
	}
	intervene(cmd, &flags, tasksListing, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (_ string, err error) {
		var result api.Intervention
		if *all {
			result, err = nodes.RetryDeadLetters(ctx, flags.Path, raw)
		} else {
			result, err = nodes.RetryTask(ctx, flags.Path, parseWord(args[1]), raw)
		}
		return "queued " + term.Count(result.Affected, "task") + " again", err
	})
	flags.DefaultToMaxTimeout(cmd)
	return cmd
}

func newCancelCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "cancel PATH KEY",
		Short: "Delete one task or dead letter",
		Long: `cancel deletes the task KEY, whatever its state. The worker of a running task
cannot acknowledge it. cancel exits with status 3 if there is no such task.`,
		Example: "  node queues cancel jobs.mail 0000000000001042-0000",
		Args:    cli.Arguments("PATH", "KEY"),
	}
	return intervene(cmd, &flags, tasksListing, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		result, err := nodes.CancelTask(ctx, flags.Path, parseWord(args[1]), raw)
		return "canceled " + term.Count(result.Affected, "task"), err
	})
}

func newPurgeCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "purge PATH --state STATE",
		Short: "Delete all waiting, delayed or dead tasks of a queue",
		Long: `purge deletes the tasks that are in the given state when it begins. It is not
atomic: after an error, repeat it.`,
		Example: "  node queues purge jobs.mail --state dead --yes",
		Args:    cli.Arguments("PATH"),
	}
	state := registerState(cmd, "delete", true, api.TaskWaiting, api.TaskDelayed, api.TaskDead)
	yes := requireConsent(cmd)
	intervene(cmd, &flags, "queues", func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		if !*yes {
			if err := askToProceed(cmd, fmt.Sprintf("Delete all %s tasks of %s?", *state, term.Path(flags.Path.String()))); err != nil {
				return "", err
			}
		}
		result, err := nodes.PurgeQueue(ctx, flags.Path, *state, raw)
		return "deleted " + term.Count(result.Affected, *state+" task"), err
	})
	flags.DefaultToMaxTimeout(cmd)
	return cmd
}
