package cluster

import (
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/membership/reconfig"
	"example.com/gstate/fsm/protocol"
)

const (
	// NoLeaderZones is the value of Settings.LeaderZones that removes the preference.
	NoLeaderZones = protocol.NoLeaderZones
	// ManualLeaderTime is how long Settings.LeaderZones leaves the leadership with a member that has
	// received it through [Node.TransferLeadership]: 15 minutes.
	ManualLeaderTime = reconfig.ManualLeaderTime
)

// Zone describes the members that have one [Config].Zone.
type Zone struct {
	// Name is the members' Config.Zone.
	Name string
	// Members is their number, and Voters the number of voters among them.
	Members, Voters int
	// Critical reports that the voters outside the zone are no quorum, so that the cluster
	// cannot write without the zone. It assumes that all those voters are running.
	Critical bool
}

// ZonesOf groups the result of [Node.Members] by zone, in the order of the names. A member without a
// zone counts as outside every zone, so the result is empty if no member has one.
func ZonesOf(members []Member) []Zone {
	byName, voters := map[string]Zone{}, 0
	for _, member := range members {
		zone := byName[member.Zone]
		if zone.Members++; member.Voter {
			zone.Voters++
			voters++
		}
		byName[member.Zone] = zone
	}
	delete(byName, "")
	var zones []Zone
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		zone := byName[name]
		zone.Name, zone.Critical = name, voters-zone.Voters <= voters/2
		zones = append(zones, zone)
	}
	return zones
}
