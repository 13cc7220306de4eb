package commands

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newMembersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "members",
		Aliases: []string{"member"},
		Short:   "List or change the members of a cluster",
		Long: `members lists the cluster's members, as known to the node that is queried.
That node polls every member for its health and revision, so one address is
enough, also that of a follower or a mirror. Only the leader knows when each
member last responded to it and how many log entries it is behind. If
there are mirrors, a second table has their number and worst lag by member.

HEALTH is ok, short of CPU, disk low, not ready or unreachable. If several
apply, it is the last of them. It is unknown if the poll has no report.

The subcommands other than list and mirrors change the membership. They work
on any member, return when the change is committed, and are idempotent.`,
		Example: `  node members
  node members mirrors
  node members remove c
  node members promote d`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.UnknownCommand(cmd, args[0])
			}
			return nil
		},
		SuggestionsMinimumDistance: 2,
	}
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the members, as members does without a subcommand", Args: cli.Arguments()}
	cmd.AddCommand(
		listMembers(list),
		newMirrorsCommand(),
		newMemberCommand("promote", "Make a member a voter, once it has caught up", (*client.Client).PromoteMember),
		newMemberCommand("demote", "Make a member a non-voter", (*client.Client).DemoteMember),
		newTransferCommand(),
		newRemoveMemberCommand(),
		newAddMemberCommand(),
	)
	return listMembers(cmd)
}

// listMembers makes cmd print the members, and returns it.
func listMembers(cmd *cobra.Command) *cobra.Command {
	var flags cli.ClientFlags
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		members, err := nodes.Members(cmd.Context())
		if err != nil {
			return err
		}
		status, _ := nodes.Status(cmd.Context(), client.AllowStale()) // without it, the polls get the usual timeout
		timeout := pollTimeoutFor(nodes, status)
		// Each poll can wait for a member that is down.
		var polls sync.WaitGroup
		var mirrors string
		if !flags.JSON {
			polls.Go(func() { mirrors = mirrorSummaryTable(pollMirrors(cmd.Context(), nodes, timeout)) })
		}
		health := pollHealth(cmd.Context(), nodes, timeout)
		polls.Wait()
		response, err := json.Marshal(struct {
			Members []api.Member `json:"members"`
			Health  memberHealth `json:"health,omitempty"`
		}{members, health})
		if err != nil {
			return err
		}
		var rows []string
		for _, m := range members {
			rows = append(rows, memberRow(m)+"\t"+health.cells(m.ID))
		}
		text := tableWithZones(memberHeading+"\tHEALTH\tREVISION", rows, memberZones(members)) + "\n" + health.notes() + "\n" + mirrors
		return flags.PrintResponse(cmd, response, strings.TrimSpace(text))
	})
	return cmd
}

func newTransferCommand() (cmd *cobra.Command) {
	transfer := func(nodes *client.Client, ctx context.Context, id string, options ...client.Option) ([]api.Member, error) {
		members, err := nodes.TransferLeadership(ctx, id, options...)
		if err == nil {
			fmt.Fprint(cmd.ErrOrStderr(), manualLeaderNote(ctx, nodes, members))
		}
		return members, err
	}
	cmd = newMemberCommand("transfer", "Transfer leadership to a member", transfer)
	return cmd
}

func newRemoveMemberCommand() (cmd *cobra.Command) {
	remove := func(nodes *client.Client, ctx context.Context, id string, options ...client.Option) ([]api.Member, error) {
		// The response cannot tell, because a repeated request finds no member either.
		before, _ := nodes.WithTimeout(min(pollTimeout, nodes.Timeout())).Members(ctx)
		after, err := nodes.RemoveMember(ctx, id, options...)
		if err == nil && len(before) > 0 && !slices.ContainsFunc(before, func(m api.Member) bool { return m.ID == id }) {
			fmt.Fprintf(cmd.ErrOrStderr(), "%q is not a member; nothing was removed\n", id)
		}
		return after, err
	}
	cmd = newMemberCommand("remove", "Remove a member permanently; its node exits if it is running", remove)
	cmd.Aliases = aliases["remove"]
	return cmd
}

// newMemberCommand returns a command that sends a request about one member.
func newMemberCommand(name, short string, change func(*client.Client, context.Context, string, ...client.Option) ([]api.Member, error)) *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:               name + " ID",
		Short:             short,
		Args:              cli.Arguments("ID"),
		ValidArgsFunction: flags.CompleteMember,
	}
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		members, err := change(nodes, ctx, args[0], raw)
		return memberTable(members, explainChange(err, flags.JSON))
	})
}

// explainChange replaces the general hints that would mislead after a failed membership change. A
// node's response stays unchanged if it is to be printed as JSON.
func explainChange(err error, asJSON bool) error {
	switch {
	case err == nil || asJSON:
		return err
	case errors.Is(err, client.ErrNotFound):
		return &cli.HintedError{Err: err, Hint: "list the members with 'node members'", Code: cli.ExitNotFound}
	case cli.OutcomeOf(err) == cli.Outcomes[api.CodeTimeout], errors.Is(err, api.CodeNoLeader):
		return &cli.HintedError{Err: err, Code: cli.ExitUnavailable, Hint: "if 'node status' shows a leader, try again or increase --timeout; " +
			"otherwise start the voters that are down, because every change needs a quorum; if it is lost for good, see 'node recover --help'"}
	}
	return err
}

func newAddMemberCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "add ID ADDRESS",
		Short: "Add a member as a non-voter",
		Long: `add registers a member before its node is started. A node started with
'node run --join' registers itself and does not need this command.`,
		Args: cli.Arguments("ID", "ADDRESS"),
	}
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		members, err := nodes.AddMember(ctx, args[0], args[1], raw)
		return memberTable(members, explainChange(err, flags.JSON))
	})
}

func memberTable(members []api.Member, err error) (string, error) {
	var rows []string
	for _, m := range members {
		rows = append(rows, memberRow(m))
	}
	return tableWithZones(memberHeading, rows, memberZones(members)), err
}

const memberHeading = "MEMBER\tADDRESS\tROLE\tLAST CONTACT\tBEHIND"

func memberRow(m api.Member) string {
	contact, behind := "-", "-"
	if !m.LastContact.IsZero() {
		contact, behind = time.Since(m.LastContact).Round(time.Second).String()+" ago", fmt.Sprint(m.Behind)
	}
	return strings.Join([]string{m.ID, m.Address, cli.MemberRole(m), contact, behind}, "\t")
}

const mirrorRole = "mirror"

// maxMirrorCell is the width of a cell with text that a mirror has chosen.
const maxMirrorCell = 80

func newMirrorsCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "mirrors",
		Short: "List every mirror with its lag",
		Long: `mirrors lists the mirrors of all members that respond. BEHIND is the number
of log entries by which a mirror trails its member, and DELAY is how long it
took to acknowledge that member's last heartbeat.`,
		Args: cli.Arguments(),
	}
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		mirrors, err := nodes.Mirrors(ctx, raw)
		return mirrorTable(mirrors), err
	})
}

func mirrorTable(mirrors []api.Mirror) string {
	if len(mirrors) == 0 {
		return "no reachable member has mirrors"
	}
	var rows, zones []string
	for _, m := range mirrors {
		zones = append(zones, m.Zone)
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%d\t%s\t%s", term.FitToWidth(m.ID, maxMirrorCell),
			m.Member, m.Address, m.Revision, m.Behind, milliseconds(m.Delay), term.FitToWidth(m.Version, maxMirrorCell)))
	}
	return tableWithZones("MIRROR\tFOLLOWS\tFROM\tREVISION\tBEHIND\tDELAY\tVERSION", rows, zones)
}

// pollMirrors returns the summaries of the members' mirrors, or nil if the request fails.
func pollMirrors(ctx context.Context, nodes *client.Client, timeout time.Duration) []api.MirrorSummary {
	summaries, _ := nodes.WithTimeout(min(timeout, nodes.Timeout())).MirrorSummaries(ctx, client.AllowStale())
	return summaries
}

// mirrorSummaryTable has a row for each member with mirrors. It is empty if there are none.
func mirrorSummaryTable(summaries []api.MirrorSummary) string {
	if len(summaries) == 0 {
		return ""
	}
	var rows []string
	for _, s := range summaries {
		rows = append(rows, fmt.Sprintf("%s\t%d\t%d\t%s", s.Member, s.Count, s.Behind, milliseconds(s.Delay)))
	}
	return term.Table("MIRRORS OF\tCOUNT\tMAX BEHIND\tMAX DELAY", rows)
}

// mirrorNote says which member a mirror follows and how stale it is, or how many mirrors follow a
// member. It is empty for a member without mirrors.
func mirrorNote(s api.Status) string {
	if m := s.Mirrors; m.Count > 0 {
		return fmt.Sprintf("%s has %s: max behind %d, max delay %s", s.ID, term.Count(m.Count, "mirror"), m.Behind, milliseconds(m.Delay))
	}
	age := time.Duration(s.Staleness * float64(time.Second)).Round(100 * time.Millisecond)
	switch {
	case s.Role != mirrorRole:
		return ""
	case s.Upstream == "":
		return fmt.Sprintf("mirror %s is cut off, and its state is %v old", s.ID, age)
	case s.Staleness > 0:
		return fmt.Sprintf("mirror %s follows %s, and its state is %v old", s.ID, s.Upstream, age)
	}
	return fmt.Sprintf("mirror %s follows %s and is up to date", s.ID, s.Upstream)
}
