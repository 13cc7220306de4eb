package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
)

// tableWithZones is term.Table with a column for the zone of each row, unless no row has one. The column
// comes last, so that zones move no column that a script reads.
func tableWithZones(heading string, rows, zones []string) string {
	if cmp.Or(zones...) == "" {
		return term.Table(heading, rows)
	}
	rows = slices.Clone(rows)
	for i, zone := range zones {
		rows[i] += "\t" + term.EscapeUnprintable(cmp.Or(zone, "-"))
	}
	return term.Table(heading+"\tZONE", rows)
}

func memberZones(members []api.Member) (zones []string) {
	for _, m := range members {
		zones = append(zones, m.Zone)
	}
	return zones
}

func hasZone(m api.Member) bool { return m.Zone != "" }

// zoneText returns lines about the zones whose loss would lose the quorum, and about voters without a zone.
// It returns "" if no member has a zone.
func zoneText(reports []report) (text string) {
	var voters []cluster.Member
	var down, unlabelled []string
	running := map[string]int{}
	for _, m := range membersWithZones(reports) {
		if !m.Voter {
			continue
		}
		voters = append(voters, cluster.Member{Zone: m.Zone, Voter: true})
		if m.Zone == "" {
			unlabelled = append(unlabelled, m.ID)
		}
		if slices.ContainsFunc(reports, func(r report) bool { return r.findsDown(m.ID) }) {
			down = append(down, m.ID)
		} else {
			running[m.Zone]++
		}
	}
	tolerated := (len(voters)-1)/2 - len(down) // negative if the quorum is lost already
	var needed []string
	for _, zone := range cluster.ZonesOf(voters) {
		if zone.Critical {
			text += fmt.Sprintf("warning: the loss of zone %s would lose the quorum: it has %d of %s\n", zone.Name, zone.Voters, term.Count(len(voters), "voter"))
		} else if tolerated >= 0 && running[zone.Name] > tolerated {
			needed = append(needed, zone.Name)
		}
	}
	if len(needed) > 0 {
		text += fmt.Sprintf("warning: with %s down, the loss of zone %s would lose the quorum\n", strings.Join(down, " and "), strings.Join(needed, " or "))
	}
	if len(unlabelled) > 0 {
		text += fmt.Sprintf("no zone is known for %s: until every voter has one, a poor spread may go unnoticed and is not corrected\n", strings.Join(unlabelled, ", "))
	}
	return term.EscapeUnprintable(text)
}

// membersWithZones returns the most current of the member lists that have zones, or nil.
func membersWithZones(reports []report) []api.Member {
	reports = slices.DeleteFunc(slices.Clone(reports), func(r report) bool { return !slices.ContainsFunc(r.Members, hasZone) })
	if len(reports) == 0 {
		return nil
	}
	return slices.MaxFunc(reports, func(a, b report) int { return cmp.Compare(a.status.CommitIndex, b.status.CommitIndex) }).Members
}

// findsDown reports whether r shows that a member has stopped or is unreachable.
func (r report) findsDown(id string) bool {
	const stopped = string(cluster.RoleStopped)
	other, _ := r.Others.of(id)
	return other.Error != "" || other.Role == stopped || r.status.ID == id && r.status.Role == stopped
}

// parseLeaderZones converts a list that is separated by commas or spaces to the form of the setting.
func parseLeaderZones(list string) string {
	return cmp.Or(strings.Join(strings.Fields(strings.ReplaceAll(list, ",", " ")), ","), cluster.NoLeaderZones)
}

// leaderZoneWarnings returns a line for each zone of the setting that has no voter, and so may be misspelled.
func leaderZoneWarnings(ctx context.Context, nodes *client.Client, setting string) (text string) {
	if setting == "" || setting == cluster.NoLeaderZones {
		return ""
	}
	members, err := nodes.WithTimeout(min(pollTimeout, nodes.Timeout())).Members(ctx)
	if err != nil {
		return "" // the change itself has succeeded
	}
	for zone := range strings.SplitSeq(setting, ",") {
		if !slices.ContainsFunc(members, func(m api.Member) bool { return m.Voter && m.Zone == zone }) {
			text += fmt.Sprintf("warning: zone %q has no voter, so it cannot have the leader\n", zone)
		}
	}
	return text
}

// manualLeaderNote returns a line that says how long a transfer overrides the leader zones, or "" if none apply.
func manualLeaderNote(ctx context.Context, nodes *client.Client, members []api.Member) string {
	if !slices.ContainsFunc(members, hasZone) {
		return ""
	}
	settings, err := nodes.WithTimeout(min(pollTimeout, nodes.Timeout())).Settings(ctx)
	if err != nil || settings.LeaderZones == "" {
		return ""
	}
	return fmt.Sprintf("this choice overrides the leader zones %q for %.0f minutes, or until they change\n", settings.LeaderZones, cluster.ManualLeaderTime.Minutes())
}
