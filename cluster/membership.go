package cluster

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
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
	// clusterID is that of the node's identity. It is set before the transport opens.
	clusterID string
	// engine is set when it has started.
	engine atomic.Pointer[raft.Raft]
	// settled says that this node will not do without its log: see settle.
	settled atomic.Bool
	// newcomer is nil once this node takes part.
	newcomer atomic.Pointer[newcomer]

	mu struct {
		sync.Mutex
		committed raft.Configuration
		index     uint64
		// last is the last configuration that the engine has read from the log at
		// the start, which may not be committed.
		last      raft.Configuration
		lastIndex uint64
		changed   signal // of committed
		// heard is where members have said themselves that they are, when there
		// was no leader to write it down.
		heard map[string]string
	}
}

// hear notes where members are, by their ids.
func (m *membership) hear(addresses map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.heard == nil {
		m.mu.heard = make(map[string]string)
	}
	maps.Copy(m.mu.heard, addresses)
}

// heardOf returns the ids of the members that have said where they are, or others of them.
func (m *membership) heardOf() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.mu.heard))
}

// commit notes a committed configuration, unless a newer one is known.
func (m *membership) commit(index uint64, configuration raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commitLocked(index, configuration)
}

func (m *membership) commitLocked(index uint64, configuration raft.Configuration) {
	if index > m.mu.index {
		m.mu.committed, m.mu.index = configuration, index
		m.mu.changed.fire()
	}
}

// found notes a configuration that the engine reads from the log when it starts.
// A log has at most one that is not committed, the last; and the first entry of
// all is committed by definition.
func (m *membership) found(entry *raft.Log) {
	if entry.Type != raft.LogConfiguration || m.engine.Load() != nil {
		return
	}
	configuration := raft.DecodeConfiguration(entry.Data)
	m.mu.Lock()
	defer m.mu.Unlock()
	if entry.Index > m.mu.lastIndex {
		m.commitLocked(m.mu.lastIndex, m.mu.last)
		m.mu.last, m.mu.lastIndex = configuration, entry.Index
	}
	if entry.Index == 1 {
		m.commitLocked(1, configuration)
	}
}

// committed returns the newest committed configuration, its index in the log, 0
// if none is known, and a channel that is closed when there is a newer one.
func (m *membership) committed() (configuration raft.Configuration, index uint64, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.committed, m.mu.index, m.mu.changed.wait()
}

// latest returns the last configuration of this node's log.
func (m *membership) latest() raft.Configuration {
	if engine := m.engine.Load(); engine != nil {
		return engine.GetConfiguration().Configuration()
	}
	configuration, _, _ := m.committed()
	return configuration
}

// voters returns the ids of all voters of the latest configuration.
func (m *membership) voters() []string { return votersOf(m.latest()) }

func votersOf(configuration raft.Configuration) []string {
	var voters []string
	for _, server := range configuration.Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	return voters
}

// serverOf returns the member with this id.
func serverOf(configuration raft.Configuration, id string) (raft.Server, bool) {
	i := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return configuration.Servers[i], true
}

// has reports whether the latest configuration has a member.
func (m *membership) has(id string) bool {
	_, ok := serverOf(m.latest(), id)
	return ok
}

// addresses returns where a member may be found, the likeliest first. When the
// log and Config.Peers differ either may be the newer one: the member has moved
// and could tell nobody, or the list was written before it did.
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
	add(m.mu.heard[id])
	m.mu.Unlock()
	if len(found) == 0 && checkAddress(id) == nil {
		return []string{id} // a member that is named by its address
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

// startLog is the log as the engine reads it: see membership.found.
type startLog struct {
	raft.LogStore
	members *membership
}

// GetLog implements raft.LogStore.
func (l startLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if err == nil {
		l.members.found(entry)
	}
	return err
}
