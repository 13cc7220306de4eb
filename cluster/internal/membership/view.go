// Package membership holds what a node knows about the members, and the rule that decides
// whether the node itself may vote.
package membership

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftstate"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/transport"
)

// View is this node's view of the members and their addresses. Both are in
// the Raft configuration. In the bootstrap entry each address is the member's ID,
// meaning "see Config.Peers", so that all initial members write an identical entry.
//
// Two configurations matter. The latest is the last one in this node's log: it
// determines quorums, as Raft requires, but may still be truncated. Users are shown
// the committed one.
type View struct {
	// configured maps the IDs in Config.Peers to their addresses.
	configured map[string]string
	raft       *raftstate.Ref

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
		learned   map[string]string
		relearned lifecycle.Signal // fires when learned is written
	}
}

// NewView returns a view that knows the configured addresses, by member ID, and no configuration.
func NewView(configured map[string]string, raft *raftstate.Ref) *View {
	v := &View{configured: configured, raft: raft}
	v.mu.learned = make(map[string]string)
	return v
}

// LearnAddresses records addresses learned outside the log, keyed by member ID.
func (v *View) LearnAddresses(addresses map[string]string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.Copy(v.mu.learned, addresses)
	v.mu.relearned.Fire()
}

// Learned returns the addresses learned outside the log, and a channel that is closed when they may have changed.
func (v *View) Learned() (addresses map[string]string, changed <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return maps.Clone(v.mu.learned), v.mu.relearned.Wait()
}

// Others returns the IDs of all known members except self. It includes those learned outside the
// log, because the local log may predate their joining.
func (v *View) Others(self string) []string {
	v.mu.Lock()
	ids := slices.Collect(maps.Keys(v.mu.learned))
	v.mu.Unlock()
	ids = append(ids, IDs(v.Latest())...)
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id string) bool { return id == self })
}

// SetCommitted records a committed configuration, unless a newer one is known.
func (v *View) SetCommitted(index uint64, configuration raft.Configuration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.setCommittedLocked(index, configuration)
}

func (v *View) setCommittedLocked(index uint64, configuration raft.Configuration) {
	if index > v.mu.index {
		v.mu.committed, v.mu.index = configuration, index
		v.mu.changed.Fire()
	}
}

// observeStartupEntry records a configuration that Raft reads from the log at startup. Only the last
// configuration in a log can be uncommitted, and the bootstrap entry is committed by definition.
func (v *View) observeStartupEntry(entry *raft.Log) {
	if entry.Type != raft.LogConfiguration || v.raft.Started() {
		return
	}
	configuration := raft.DecodeConfiguration(entry.Data)
	v.mu.Lock()
	defer v.mu.Unlock()
	if entry.Index > v.mu.lastIndex {
		v.setCommittedLocked(v.mu.lastIndex, v.mu.last)
		v.mu.last, v.mu.lastIndex = configuration, entry.Index
	}
	if entry.Index == 1 {
		v.setCommittedLocked(1, configuration)
	}
}

// Committed returns the newest committed configuration, its log index (0 if none is known), and a
// channel that is closed when a newer one is committed.
func (v *View) Committed() (configuration raft.Configuration, index uint64, changed <-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.committed, v.mu.index, v.mu.changed.Wait()
}

// Latest returns the last configuration of this node's log.
func (v *View) Latest() raft.Configuration {
	if v.raft.Started() {
		return v.raft.Configuration()
	}
	configuration, _, _ := v.Committed()
	return configuration
}

// Voters returns the IDs of the voters in the latest configuration.
func (v *View) Voters() []string { return storage.Voters(v.Latest()) }

// IDs returns the IDs of all members of a configuration, in order.
func IDs(configuration raft.Configuration) (ids []string) {
	for _, server := range configuration.Servers {
		ids = append(ids, string(server.ID))
	}
	return ids
}

// ServerOf returns the member with the given ID.
func ServerOf(configuration raft.Configuration, id string) (raft.Server, bool) {
	i := slices.IndexFunc(configuration.Servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return configuration.Servers[i], true
}

// Has reports whether id is a member of the latest configuration.
func (v *View) Has(id string) bool {
	_, ok := ServerOf(v.Latest(), id)
	return ok
}

// Addresses returns a member's candidate addresses, most likely first. If the log and Config.Peers
// differ, either may be newer: the member may have moved while it could not update the log, or
// Config.Peers may predate the move.
func (v *View) Addresses(id string) []string {
	var found []string
	add := func(address string) {
		if address != "" && address != id && !slices.Contains(found, address) {
			found = append(found, address)
		}
	}
	committed, _, _ := v.Committed()
	for _, configuration := range []raft.Configuration{v.Latest(), committed} {
		server, _ := ServerOf(configuration, id)
		add(string(server.Address))
	}
	add(v.configured[id])
	v.mu.Lock()
	add(v.mu.learned[id])
	v.mu.Unlock()
	if len(found) == 0 && CheckAddress(id) == nil {
		return []string{id} // the member's ID is its address
	}
	return found
}

// Address returns the first of a member's addresses.
func (v *View) Address(id string) (string, bool) {
	if found := v.Addresses(id); len(found) > 0 {
		return found[0], true
	}
	return "", false
}

// ObserveStartup wraps the log, so that the view sees the configurations that Raft reads at startup.
func (v *View) ObserveStartup(log raft.LogStore) raft.LogStore { return startupLog{log, v} }

type startupLog struct {
	raft.LogStore
	members *View
}

func (l startupLog) GetLog(index uint64, entry *raft.Log) error {
	err := l.LogStore.GetLog(index, entry)
	if err == nil {
		l.members.observeStartupEntry(entry)
	}
	return err
}

// CheckID rejects an ID that the transport cannot carry.
func CheckID(id string) error {
	if !utf8.ValidString(id) {
		return fmt.Errorf("id %q is not valid UTF-8", id)
	}
	if id == "" || len(id) > transport.MaxNameBytes {
		return fmt.Errorf("id %q has %d bytes, must have 1 to %d", id, len(id), transport.MaxNameBytes)
	}
	return nil
}

// CheckAddress rejects an address that other members cannot dial.
func CheckAddress(address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("address %q is not host:port", address)
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return fmt.Errorf("address %q has no host that other members can dial; give a reachable address, and set Listen to bind to all interfaces", address)
	}
	return nil
}

// A certificate proves an ID, but a removed member still has its certificate. So
// the ID is also checked against the membership. A non-member may ask whether it is
// a member (package bootstrap), and for terms and feature levels, but cannot write or send
// Raft RPCs.

// Authorized reports whether to accept RPCs from a peer. Members and the current leader
// are accepted. While no leader is known, every authenticated peer is accepted,
// because the local configuration may be stale and lack the leader itself. A
// candidate counts as having no leader, although Raft may still report the previous
// one.
func (v *View) Authorized(id string) bool {
	leader := v.raft.Leader()
	return leader == "" || v.raft.State() == raft.Candidate || leader == id || v.Has(id)
}

// MembersOnly wraps a handler so that it rejects the peers that Authorized does not accept.
func (v *View) MembersOnly(serve transport.Handler) transport.Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		if !v.Authorized(from) {
			return nil, fmt.Errorf("%q is not a member", from)
		}
		return serve(ctx, from, body)
	}
}
