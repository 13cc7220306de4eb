package protocol

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

const (
	// MaxZoneBytes is the maximum length of a zone's name, which is that of a Kubernetes label.
	MaxZoneBytes = 63
	// MaxLeaderZones is the maximum number of zones in [Settings].LeaderZones.
	MaxLeaderZones = 8
	// NoLeaderZones is the value of [Settings].LeaderZones that removes the preference.
	NoLeaderZones = "none"
)

// SettingLeaderZones is the name under which [Settings].LeaderZones is encoded and stored.
const SettingLeaderZones = "leader_zones"

// CheckZone returns an error unless name is a valid name of a zone: 1 to [MaxZoneBytes] ASCII letters,
// digits, dots, hyphens and underscores, other than [NoLeaderZones].
func CheckZone(name string) error {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
	switch {
	case name == "":
		return errors.New("the name of a zone is empty")
	case len(name) > MaxZoneBytes:
		return fmt.Errorf("the name of a zone has %d bytes, the limit is %d", len(name), MaxZoneBytes)
	case strings.Trim(name, allowed) != "":
		return fmt.Errorf("zone %q may contain only ASCII letters, digits, dots, hyphens and underscores", name)
	case name == NoLeaderZones:
		return fmt.Errorf("%q is reserved, and cannot name a zone", name)
	}
	return nil
}

// checkLeaderZones validates the value of the setting leader_zones.
func checkLeaderZones(value tree.Value) error {
	switch {
	case value.Kind() != tree.String:
		return errors.New(`it must be a string such as "west,east"`)
	case value.Str() == NoLeaderZones:
		return nil
	case strings.Count(value.Str(), ",") >= MaxLeaderZones:
		return fmt.Errorf("it may list at most %d zones", MaxLeaderZones)
	}
	zones := strings.Split(value.Str(), ",")
	for i, zone := range zones {
		if err := CheckZone(zone); err != nil {
			return err
		}
		if slices.Contains(zones[:i], zone) {
			return fmt.Errorf("zone %q is listed twice", zone)
		}
	}
	return nil
}

// SetsLeaderZones reports whether t may change Settings.LeaderZones, and so the cluster's leader.
func (t Transaction) SetsLeaderZones() bool {
	sets := func(o Operation) bool { return o.settings().LeaderZones != "" }
	return slices.ContainsFunc(t.Operations, sets) || slices.ContainsFunc(t.Else, sets)
}
