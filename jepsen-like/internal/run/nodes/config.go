package nodes

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
)

// maxNodes is the number of one-letter IDs. It includes the spares.
const maxNodes = 26

// Config describes a cluster.
type Config struct {
	// Program is the node binary, from Build.
	Program Program
	// Former, if not empty, is the path of an older release's binary, which all nodes run until
	// Install.
	Former string
	// Dir is an existing directory for the nodes' data directories and logs.
	Dir string
	// Count is the number of initial members, and Spares the number of nodes that can join later.
	// Their sum must be 1 to 26.
	Count, Spares int
	// Mirrors is the number of mirrors, which are named m1, m2 and so on. They always run Program.
	Mirrors int
	// Network is one of the modes of package network. The default is network.Plain.
	Network string
	// Storage is the nodes' log store, as their --storage flag names it. Empty selects their
	// default.
	Storage string
	// Seed determines the network's random choices.
	Seed uint64
	// Disks gives each node its own disk if the machine supports it. See NoDisks.
	Disks bool
	// PipeLogs sends each node's output through a pipe, whose reader can stall or exit. See [Cluster.SetLog].
	PipeLogs bool
	// Memory limits the data segment (RLIMIT_DATA) of each node, in bytes. It needs a
	// POSIX shell. Zero means no limit.
	Memory int64
	// Budget, if not zero, is the memory budget of each node, in bytes. The first release ignores it.
	Budget int64
	// Defaults leaves the election timeouts and snapshot thresholds at their defaults.
	// Otherwise they are lowered, so that a short run sees many of both.
	Defaults bool
	// Couch makes each node serve the CouchDB API: see [Cluster.CouchAddresses].
	// It needs network.Plain.
	Couch bool
}

// ids returns count node IDs: a, b, c and so on.
func ids(count int) []string {
	var ids []string
	for i := range count {
		ids = append(ids, string(rune('a'+i)))
	}
	return ids
}

// These settings make a small cluster reach states in a minute that would otherwise take hours.
const (
	// A follower starts an election after 300 to 600 ms. With shorter timeouts, a busy two-core
	// machine deposes healthy leaders.
	heartbeat = "300ms"
	election  = "300ms"
	// Under load there is a snapshot every few seconds and a short log, so a node that was down for
	// a second often needs a snapshot transfer.
	snapshotEntries = "200"
	trailingLogs    = "50"
	// The nodes' own disks are smaller than the default of 256 MiB, below which a node drops
	// its history. This is 48 MiB.
	diskLow = "50331648"
)

// arguments returns a node's command line, and needs the lock. It uses only flags that every
// release knows. Newer settings go in the environment, which older releases ignore.
func (c *Cluster) arguments(n *node) []string {
	if n.zone != nil {
		return c.mirrorArguments(n)
	}
	arguments := []string{
		"run",
		"--id", n.id,
		"--data", n.dir,
		"--listen", c.addressLocked(n),
		"--http", c.network.Place(n.id).HTTP,
	}
	if !c.config.Defaults {
		arguments = append(arguments, "--heartbeat", heartbeat, "--election", election,
			"--snapshot-entries", snapshotEntries, "--trailing-logs", trailingLogs, "--disk-low", diskLow)
	}
	return append(arguments, c.membership(n)...)
}

// environment returns the settings of a node that not every release knows.
func (c *Cluster) environment(n *node) []string {
	common := []string{
		// In namespaces the nodes do not use loopback addresses.
		"GSTATE_INSECURE_PLAINTEXT=true", "GSTATE_INSECURE_ANONYMOUS=true",
		fmt.Sprint(runqueue.Variable, "=", runqueue.ControlOf(filepath.Dir(n.log), n.id)),
	}
	if c.config.Budget > 0 {
		common = append(common, fmt.Sprint("GSTATE_MEMORY_BUDGET=", c.config.Budget))
	}
	if n.couch != "" {
		common = append(common, "GSTATE_COUCH="+n.couch)
	}
	if n.zone != nil {
		return common
	}
	if c.config.Former != "" && n.upgraded {
		// An upgrade then mixes members with and without a zone.
		common = append(common, fmt.Sprint("GSTATE_ZONE=zone-", 1+slices.Index(c.nodes, n)%3))
	}
	return append(common, "GSTATE_STORAGE="+c.config.Storage, "GSTATE_JOIN_TOKEN="+joinToken, "GSTATE_MIRROR_TOKEN="+mirrorToken)
}

func (c Config) validate() error {
	if c.Count < 1 || c.Count+c.Spares > maxNodes {
		return fmt.Errorf("%d nodes: want 1 to %d", c.Count, maxNodes-c.Spares)
	}
	return nil
}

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
