package world

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// spares is the number of nodes that can join the initial members.
const spares = 2

// JoinToken lets nodes join.
const JoinToken = "simulated"

// MemberFaults returns the faults that change membership, addresses and leadership.
func MemberFaults(f *Fleet, operator *client.Operator) []nemesis.Nemesis {
	return append(nemesis.OfMembers(struct {
		*Fleet
		*client.Operator
	}{f, operator}), &DiskLoss{Fleet: f})
}

// Operator returns the client that changes the membership over HTTP.
func (f *Fleet) Operator(transport http.RoundTripper) *client.Operator {
	return client.New(f.Addresses(), transport).Operator(f.IDs())
}

// membership is the membership configuration of a fleet's nodes.
type membership struct {
	// moves counts each node's moves. joins holds the nodes that start by joining, and dismissed
	// those that have been or may be removed.
	moves            map[string]int
	joins, dismissed map[string]bool
	// joining holds the nodes whose start is waiting for the cluster.
	joining map[string]*joining
	// initial holds the initial members, unless they are the nodes of IDs.
	initial []string
}

func newMembership() membership {
	return membership{moves: map[string]int{}, joins: map[string]bool{}, dismissed: map[string]bool{}, joining: map[string]*joining{}}
}

// SetInitial chooses the initial members before the first start. All other nodes start by joining them.
func (f *Fleet) SetInitial(ids []string) {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.initial = ids
	for _, id := range f.IDs() {
		f.state.members.joins[id] = !slices.Contains(ids, id)
	}
}

// SetJoins decides whether a node joins or bootstraps when it next starts without data.
func (f *Fleet) SetJoins(id string, joins bool) {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.joins[id] = joins
}

// Initial returns the initial members.
func (f *Fleet) Initial() []string {
	f.state.Lock()
	defer f.state.Unlock()
	if f.state.members.initial == nil {
		return f.IDs()
	}
	return f.state.members.initial
}

// Spares returns the IDs of the nodes that are not members until Join.
func (f *Fleet) Spares() []string {
	var ids []string
	for i := range spares {
		ids = append(ids, string(rune('a'+len(f.Peers)+i)))
	}
	return ids
}

// everyone returns the IDs of all nodes, including spares and mirrors.
func (f *Fleet) everyone() []string { return slices.Concat(f.IDs(), f.Spares(), f.MirrorIDs) }

// CanJoin returns nil.
func (f *Fleet) CanJoin() error { return nil }

// addressLocked returns a node's address.
func (f *Fleet) addressLocked(id string) string {
	return fmt.Sprintf("%s:%d", id, 7000+f.state.members.moves[id])
}

// Move gives a node another port from its next start on.
func (f *Fleet) Move(id string) error {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.moves[id]++
	return nil
}

// Dismiss allows a node to stop because of its removal, until Join.
func (f *Fleet) Dismiss(id string) error {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.dismissed[id] = true
	return nil
}

// Join kills a node and restarts it with empty storage.
func (f *Fleet) Join(id string) error {
	if err := f.Kill(id); err != nil {
		return err
	}
	f.keep(id, nil)
	if err := f.EmptyDisk(id); err != nil {
		return err
	}
	f.state.Lock()
	f.state.members.joins[id], f.state.members.dismissed[id] = true, false
	f.state.Unlock()
	return f.Start(id)
}

// Init is World.Init on the node's own machine.
func (f *Fleet) Init(id string) error {
	defer f.Enter(id)()
	return f.World.Init(id)
}

// EmptyDisk deletes a node's stored data.
func (f *Fleet) EmptyDisk(id string) error {
	f.ResetDisk(id)
	if f.Stores == nil {
		return nil
	}
	stored, err := os.ReadDir(f.Dirs[id])
	problems := []error{err}
	for _, entry := range stored {
		problems = append(problems, os.RemoveAll(filepath.Join(f.Dirs[id], entry.Name())))
	}
	return errors.Join(append(problems, files.Flush(f.Dirs[id]))...)
}

// ConfigurePeers configures a starting node with the current addresses of the others.
func (f *Fleet) ConfigurePeers(cfg *cluster.Config) {
	if f.IsMirror(cfg.ID) {
		cfg.Discover = f.discover
		return
	}
	initial := f.Initial()
	f.state.Lock()
	defer f.state.Unlock()
	cfg.JoinToken, cfg.Advertise, cfg.Peers = JoinToken, f.addressLocked(cfg.ID), nil
	for _, id := range initial {
		if !f.state.members.joins[cfg.ID] {
			cfg.Peers = append(cfg.Peers, cluster.Peer{ID: id, Address: f.addressLocked(id)})
		} else if id != cfg.ID {
			cfg.Join = append(cfg.Join, f.addressLocked(id))
		}
	}
}

// discover returns the current addresses of the members, as DNS would. A mirror needs it when
// all members have moved.
func (f *Fleet) discover(context.Context) (addresses []string, err error) {
	f.state.Lock()
	defer f.state.Unlock()
	for _, id := range f.IDs() {
		addresses = append(addresses, f.addressLocked(id))
	}
	return addresses, nil
}
