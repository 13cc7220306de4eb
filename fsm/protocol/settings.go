package protocol

import (
	"fmt"
	"math"
	"slices"

	"example.com/gstate/tree"
)

// Settings are the replicated, cluster-wide settings that an administrator can
// change with [OpSettings]. A zero field is unset, and its default applies.
type Settings struct {
	// KeyBytes, Depth and ValueBytes limit the length of a key, the depth of a
	// written item, and the length of a string or bytes value. They default to, and
	// cannot exceed, [tree.MaxKeyBytes], [tree.MaxDepth] and [tree.MaxValueBytes].
	KeyBytes, Depth, ValueBytes int
	// CommandBytes and Operations limit the encoded size of a write and the number of
	// operations in the branch that it takes. They default to, and cannot exceed,
	// [MaxCommandBytes] and [MaxOperations]. They do not apply to a command that writes
	// no values, either directly or in on-leave operations.
	CommandBytes, Operations int
	// Sessions limits the number of sessions, from 16 to [MaxSessionsAtLevel3]. Opening one
	// more evicts the least recently used sessions that own no ephemeral items. Set it
	// well above the number of members and mirrors: eviction discards the results of a session's
	// unresolved writes.
	Sessions int
	// Watches limits the number of HTTP watch streams open on each member. Package web
	// enforces it.
	Watches int
	// Voters is the number of voters that the leader maintains: 3, 5 or 7. The default
	// is the number of initial members, but at least 3.
	Voters int
	// LeaderZones lists the zones that should have the leader, best first and separated by commas, as in
	// "west,east". [NoLeaderZones] removes the list. Setting it requires feature level 5.
	LeaderZones string
}

// settingRules lists each numeric setting's name and allowed range, in the order of
// Settings.fields.
var settingRules = [...]struct {
	name        string
	least, most int64
}{
	{"key_bytes", 1, tree.MaxKeyBytes},
	{"depth", 1, tree.MaxDepth},
	{"value_bytes", 1, tree.MaxValueBytes},
	{"command_bytes", 1, MaxCommandBytes},
	{"operations", 1, MaxOperations},
	{"sessions", 16, MaxSessionsAtLevel3},
	{"watches", 1, math.MaxInt32},
	{"voters", 3, 7},
}

func (s *Settings) fields() [len(settingRules)]*int {
	return [...]*int{&s.KeyBytes, &s.Depth, &s.ValueBytes, &s.CommandBytes, &s.Operations, &s.Sessions, &s.Watches, &s.Voters}
}

// Value returns the non-zero fields of s as the value of an [OpSettings] operation.
func (s Settings) Value() tree.Value {
	members := make(map[string]tree.Value)
	for i, field := range s.fields() {
		if *field != 0 {
			members[settingRules[i].name] = tree.IntValue(int64(*field))
		}
	}
	if s.LeaderZones != "" {
		members[SettingLeaderZones] = tree.StringValue(s.LeaderZones)
	}
	return tree.ObjectValue(members)
}

// SettingsOf is the inverse of Settings.Value.
func SettingsOf(value tree.Value) (Settings, error) {
	var s Settings
	known := 0
	for i, field := range s.fields() {
		rule := settingRules[i]
		member, ok := value.Get(rule.name)
		if !ok {
			continue
		}
		known++
		if member.Kind() != tree.Int || member.Int() < rule.least || member.Int() > rule.most {
			return Settings{}, fmt.Errorf("%w: setting %s is %v; it must be an integer from %d to %d", tree.ErrInvalid, rule.name, member, rule.least, rule.most)
		}
		*field = int(member.Int())
	}
	if member, ok := value.Get(SettingLeaderZones); ok {
		if err := checkLeaderZones(member); err != nil {
			return Settings{}, fmt.Errorf("%w: setting %s: %w", tree.ErrInvalid, SettingLeaderZones, err)
		}
		s.LeaderZones, known = member.Str(), known+1
	}
	switch {
	case known == 0 || value.Kind() != tree.Object || value.Len() != known:
		return Settings{}, fmt.Errorf("%w: settings must be an object with one or more of key_bytes, depth, value_bytes, command_bytes, operations, sessions, watches, voters and leader_zones; got %v", tree.ErrInvalid, value)
	case s.Voters > 0 && s.Voters%2 == 0:
		return Settings{}, fmt.Errorf("%w: %d voters tolerate no more failures than %d; choose an odd number", tree.ErrInvalid, s.Voters, s.Voters-1)
	}
	return s, nil
}

// SetsVoters reports whether t may change Settings.Voters, and so the cluster's membership.
func (t Transaction) SetsVoters() bool {
	sets := func(o Operation) bool { return o.settings().Voters > 0 }
	return slices.ContainsFunc(t.Operations, sets) || slices.ContainsFunc(t.Else, sets)
}

// settings returns the settings that o changes, if it is a valid OpSettings.
func (o Operation) settings() (s Settings) {
	if o.Kind == OpSettings {
		s, _ = SettingsOf(o.Value)
	}
	return s
}
