package cluster

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/raftstate"
	"example.com/gstate/cluster/internal/storage"
)

// membership is this node's view of the members and their addresses. Both are in
// the Raft configuration. In the bootstrap entry each address is the member's ID,
// meaning "see Config.Peers", so that all initial members write an identical entry.
//
// Two configurations matter. The latest is the last one in this node's log: it
// determines quorums, as Raft requires, but may still be truncated. Users are shown
// the committed one.
type membership struct {
	// peers are Config.Peers.
	peers []Peer
	// clusterID is the ID from the node's identity. It is set before the transport opens.
	clusterID string
	raft      *raftstate.Ref
	// mayVote is set once this node may vote, and will not restart without its log. See
	// Node.recordFirstCatchUp.
	mayVote atomic.Bool
	// bootstrapProbe is non-nil while this node has no log and may not participate.
	bootstrapProbe atomic.Pointer[bootstrapProbe]

	mu struct {
		sync.Mutex
		committed raft.Configuration
		index     uint64
		// last is the last configuration that Raft read from the log at startup. It may be
		// uncommitted.
		last      raft.Configuration
		lastIndex uint64
		changed   lifecycle.Signal // fires when committed changes
		// learned holds addresses learned outside the log, such as those that members report while
		// there is no leader to commit them.
		learned map[string]string
	}
}

// learnAddresses records addresses learned outside the log, keyed by member ID.
func (m *membership) learnAddresses(addresses map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.learned == nil {
		m.mu.learned = make(map[string]string)
	}
	maps.Copy(m.mu.learned, addresses)
}

// learnedIDs returns the IDs of the members whose addresses were learned outside the log.
func (m *membership) learnedIDs() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.mu.learned))
}

// setCommitted records a committed configuration, unless a newer one is known.
func (m *membership) setCommitted(index uint64, configuration raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.setCommittedLocked(index, configuration)
}

func (m *membership) setCommittedLocked(index uint64, configuration raft.Configuration) {
	if index > m.mu.index {
		m.mu.committed, m.mu.index = configuration, index
		m.mu.changed.Fire()
	}
}

// observeStartupEntry records a configuration that Raft reads from the log at startup. Only the last
// configuration in a log can be uncommitted, and the bootstrap entry is committed by definition.
func (m *membership) observeStartupEntry(entry *raft.Log) {
	if entry.Type != raft.LogConfiguration || m.raft.Started() {
		return
	}
	configuration := raft.DecodeConfiguration(entry.Data)
	m.mu.Lock()
	defer m.mu.Unlock()
	if entry.Index > m.mu.lastIndex {
		m.setCommittedLocked(m.mu.lastIndex, m.mu.last)
		m.mu.last, m.mu.lastIndex = configuration, entry.Index
	}
	if entry.Index == 1 {
		m.setCommittedLocked(1, configuration)
	}
}

// committed returns the newest committed configuration, its log index (0 if none is known), and a
// channel that is closed when a newer one is committed.
func (m *membership) committed() (configuration raft.Configuration, index uint64, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.committed, m.mu.index, m.mu.changed.Wait()
}

// latest returns the last configuration of this node's log.
func (m *membership) latest() raft.Configuration {
	if m.raft.Started() {
		return m.raft.Configuration()
	}
	configuration, _, _ := m.committed()
	return configuration
}

// voters returns the IDs of the voters in the latest configuration.
func (m *membership) voters() []string { return storage.Voters(m.latest()) }

// serverOf returns the member with the given ID.
func serverOf(configuration raft.Configuration, id string) (raft.Server, bool) {
	i := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return configuration.Servers[i], true
}

// has reports whether id is a member of the latest configuration.
func (m *membership) has(id string) bool {
	_, ok := serverOf(m.latest(), id)
	return ok
}

// addresses returns a member's candidate addresses, most likely first. If the log and Config.Peers
// differ, either may be newer: the member may have moved while it could not update the log, or
// Config.Peers may predate the move.
func (m *membership) addresses(id string) []string {
	var found []string
	add := func(address string) {
		if address != "" && address != id && !slices.Contains(found, address) {
			found = append(found, address)
		}
	}
	committed, _, _ := m.committed()
	for _, configuration := range []raft.Configuration{m.latest(), committed} {
		server, _ := serverOf(configuration, id)
		add(string(server.Address))
	}
	for _, peer := range m.peers {
		if peer.ID == id {
			add(peer.Address)
		}
	}
	m.mu.Lock()
	add(m.mu.learned[id])
	m.mu.Unlock()
	if len(found) == 0 && checkAddress(id) == nil {
		return []string{id} // the member's ID is its address
	}
	return found
}

// address returns the first of a member's addresses.
func (m *membership) address(id string) (string, bool) {
	if found := m.addresses(id); len(found) > 0 {
		return found[0], true
	}
	return "", false
}

// startupLog wraps the log to observe the configurations that Raft reads at startup.
type startupLog struct {
	raft.LogStore
	members *membership
}

// GetLog implements raft.LogStore.
func (l startupLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if err == nil {
		l.members.observeStartupEntry(entry)
	}
	return err
}
