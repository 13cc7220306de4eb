package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

func newMembersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List or change the members of a cluster",
		Long: `members lists the cluster's members, as known to the node that is queried.
Only the leader knows when each member last responded and how many log
entries it is behind: set --addr to the leader to see those columns.

The subcommands change the membership. They work on any node, return when the
change is committed, and are idempotent.`,
		Example: `  node members
  node members remove c
  node members promote d`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return unknownCommand(cmd, args[0])
			}
			return nil
		},
		SuggestionsMinimumDistance: 2,
	}
	var flags clientFlags
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return flags.printMembers(cmd, request{method: http.MethodGet, path: "/v1/members"})
	}
	cmd.AddCommand(
		newMemberCommand("promote", "Make a member a voter, once it has caught up", http.MethodPatch, `{"voter":true}`),
		newMemberCommand("demote", "Make a member a non-voter", http.MethodPatch, `{"voter":false}`),
		newMemberCommand("transfer", "Transfer leadership to a member", http.MethodPatch, `{"leader":true}`),
		newMemberCommand("remove", "Remove a member permanently; its node exits if it is running", http.MethodDelete, ""),
		newAddMemberCommand(),
	)
	return cmd
}

// newMemberCommand returns a command that sends a request about one member.
func newMemberCommand(name, short, method, body string) *cobra.Command {
	var flags clientFlags
	cmd := &cobra.Command{
		Use:               name + " ID",
		Short:             short,
		Args:              arguments("ID"),
		ValidArgsFunction: flags.completeMember,
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.printMembers(cmd, request{method: method, path: "/v1/members/" + segment(args[0]), body: []byte(body)})
	}
	return cmd
}

func newAddMemberCommand() *cobra.Command {
	var flags clientFlags
	cmd := &cobra.Command{
		Use:   "add ID ADDRESS",
		Short: "Add a member as a non-voter",
		Long: `add registers a member before its node is started. A node started with
'node run --join' registers itself and does not need this command.`,
		Args: arguments("ID", "ADDRESS"),
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		body, err := json.Marshal(map[string]string{"id": args[0], "address": args[1]})
		if err != nil {
			return err
		}
		return flags.printMembers(cmd, request{method: http.MethodPost, path: "/v1/members", body: body})
	}
	return cmd
}

// printMembers sends r and prints the members in the response. Membership changes are idempotent,
// so r may be retried on the next address.
func (c *clientFlags) printMembers(cmd *cobra.Command, r request) error {
	body, err := c.send(cmd, r)
	if rejection, ok := errors.AsType[*problem](err); ok && rejection.Code == "not_found" {
		rejection.hint = "list the members with 'node members'"
	}
	if err != nil {
		return err
	}
	var known struct {
		Members []memberInfo `json:"members"`
	}
	if err := json.Unmarshal(body, &known); err != nil {
		return fmt.Errorf("cannot decode the response: %w", err)
	}
	var rows []string
	for _, m := range known.Members {
		rows = append(rows, m.row())
	}
	return c.printTable(cmd, body, "MEMBER\tADDRESS\tROLE\tLAST CONTACT\tBEHIND", rows)
}

func (m memberInfo) role() string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "nonvoter"
}

// row formats the member as a table row.
func (m memberInfo) row() string {
	contact, behind := "-", "-"
	if !m.LastContact.IsZero() {
		contact, behind = time.Since(m.LastContact).Round(time.Second).String()+" ago", fmt.Sprint(m.Behind)
	}
	return strings.Join([]string{m.ID, m.Address, m.role(), contact, behind}, "\t")
}
