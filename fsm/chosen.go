package fsm

import (
	"fmt"
	"math"

	"example.com/gstate/tree"
)

// Settings are what administrators choose for the cluster as a whole. A field that is 0
// was not chosen.
type Settings struct {
	// KeyBytes, Depth and ValueBytes are the greatest length of a key, number of keys in
	// a path with the levels of what is written there, and length of a string or bytes.
	// Where they are not chosen the limits of package tree hold, which none can exceed.
	KeyBytes, Depth, ValueBytes int
	// CommandBytes and Operations are the greatest size of a write as it stands in the
	// log, and number of operations in the way that it takes; at most MaxCommandBytes and
	// MaxOperations. One that writes no value, now or when an item leaves, may have more.
	CommandBytes, Operations int
	// Sessions is how many sessions the cluster remembers, 16 to MaxSessions: when one more
	// is opened, those end that were silent for longest and keep no items. It should be well
	// above the number of members, since the answers that a session had in doubt end with it.
	Sessions int
	// Watches is the greatest number of watch streams that each member has open over
	// HTTP. It is not decided here.
	Watches int
	// Voters is the number of voters that the leader keeps up: 3, 5 or 7. Where it is not
	// chosen there are as many as have formed the cluster, and 3 at least.
	Voters int
}

// settingRules are the members of settings as a value, with what is allowed, in the order
// of Settings.fields.
var settingRules = [...]struct {
	name        string
	least, most int64
}{
	{"key_bytes", 1, tree.MaxKeyBytes},
	{"depth", 1, tree.MaxDepth},
	{"value_bytes", 1, tree.MaxValueBytes},
	{"command_bytes", 1, MaxCommandBytes},
	{"operations", 1, MaxOperations},
	{"sessions", 16, MaxSessions},
	{"watches", 1, math.MaxInt32},
	{"voters", 3, 7},
}

func (s *Settings) fields() [len(settingRules)]*int {
	return [...]*int{&s.KeyBytes, &s.Depth, &s.ValueBytes, &s.CommandBytes, &s.Operations, &s.Sessions, &s.Watches, &s.Voters}
}

// Value returns the settings as OpSettings takes them: those that are chosen.
func (s Settings) Value() tree.Value {
	members := make(map[string]tree.Value)
	for i, field := range s.fields() {
		if *field != 0 {
			members[settingRules[i].name] = tree.IntValue(int64(*field))
		}
	}
	return tree.ObjectValue(members)
}

// settingsOf is the inverse of Settings.Value.
func settingsOf(value tree.Value) (Settings, error) {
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
			return Settings{}, fmt.Errorf("%w: the setting %s is %v, allowed are %d to %d", tree.ErrInvalid, rule.name, member, rule.least, rule.most)
		}
		*field = int(member.Int())
	}
	switch {
	case known == 0 || value.Kind() != tree.Object || value.Len() != known:
		return Settings{}, fmt.Errorf("%w: settings are key_bytes, depth, value_bytes, command_bytes, operations, sessions, watches and voters, and these are %v", tree.ErrInvalid, value)
	case s.Voters > 0 && s.Voters%2 == 0:
		return Settings{}, fmt.Errorf("%w: %d voters bear no more failures than %d: choose an odd number", tree.ErrInvalid, s.Voters, s.Voters-1)
	}
	return s, nil
}

// Chosen returns the settings that were chosen.
func (s State) Chosen() Settings { return chosenIn(s.Settings) }

func chosenIn(settings *tree.Tree) Settings {
	chosen, _ := settings.Get(tree.Path{settingChosen})
	s, _ := settingsOf(chosen.Value()) // as it was written, or nothing
	return s
}

// choose changes the settings that the value has, and no others.
func (d *Draft) choose(value tree.Value) {
	for name, member := range value.Members() {
		d.agree(tree.Path{settingChosen, name}, member)
	}
}
