package nodes

import (
	"cmp"
	"slices"
)

// CouchAddresses returns the base URL of each node's CouchDB API, by ID. It is empty
// without [Config.Couch]. The caller owns the map.
func (c *Cluster) CouchAddresses() map[string]string {
	addresses := map[string]string{}
	for _, n := range slices.Concat(c.nodes, c.mirrors) {
		if n.couch != "" {
			addresses[n.id] = "http://" + n.couch
		}
	}
	return addresses
}

// chooseCouchPorts gives each node an address for the CouchDB API. No node listens yet,
// so a free port may already be assigned.
func (c *Cluster) chooseCouchPorts() (err error) {
	if !c.config.Couch {
		return nil
	}
	all := slices.Concat(c.nodes, c.mirrors)
	assigned := map[string]bool{"": true}
	for _, n := range all {
		place := c.network.Place(n.id)
		assigned[place.Listen], assigned[place.HTTP] = true, true
	}
	for _, n := range all {
		for assigned[n.couch] {
			if n.couch, err = c.network.Elsewhere(cmp.Or(n.couch, c.network.Place(n.id).HTTP)); err != nil {
				return err
			}
		}
		assigned[n.couch] = true
	}
	return nil
}
