package nodeflags

import (
	"cmp"
	"strings"

	"example.com/gstate/internal/setting"
)

// flagOfField has the flag of each field that cluster.Config.Validate can mention for a configuration from flags.
var flagOfField = map[setting.Name]string{
	"ID": "id", "Dir": "data", "Zone": "zone", "Cluster": "cluster", "Storage": "storage", "Dev": "dev", "Mirror": "mirror",
	"Peers": "peers", "Join": "join", "Discover": "discover", "Advertise": "advertise", "Listen": "listen", "Nonvoter": "nonvoter",
	"JoinToken": "join-token", "MirrorToken": "mirror-token", "Network": "certs",
	"HeartbeatTimeout": "heartbeat", "ElectionTimeout": "election", "SnapshotAge": "snapshot-age", "ReplaceAfter": "replace-after",
	"HistoryAge": "history-age", "HistoryBytes": "history-bytes", "NoHistory": "no-history", "ReactionHold": "reaction-hold",
	"MemoryBudget": "memory-budget", "Backups.Every": "backup-every",
}

// spelling returns the names by which the user knows the settings.
func (c *Node) spelling() setting.Spelling {
	flag := func(n setting.Name) string { return cmp.Or(flagOfField[n], string(n)) }
	variable := func(n setting.Name) string { return EnvironmentName(flag(n)) }
	if c.OnlyEnvironment {
		return setting.Spelling{Name: variable, Origin: variable, Assign: "="}
	}
	return setting.Spelling{
		Name: func(n setting.Name) string {
			if strings.HasSuffix(flag(n), "-token") { // other users can read a command line
				return variable(n)
			}
			return "--" + flag(n)
		},
		Origin: func(n setting.Name) string { return Origin(c.flags, flag(n)) },
		Assign: " ",
	}
}

// problem is like fmt.Errorf for the format of a setting.Problem.
func (c *Node) problem(format string, args ...any) error {
	return setting.Problem{Format: format, Args: args}.Spell(c.spelling())
}
