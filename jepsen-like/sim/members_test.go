package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/cluster"
	outside "example.com/gstate/jepsen-like/client"
	"example.com/gstate/jepsen-like/files"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/nodes"
)

// spares is the number of nodes that can join the initial members.
const spares = 2

// joinToken lets nodes join.
const joinToken = "simulated"

// memberFaults returns the faults that change membership, addresses and leadership.
func memberFaults(f *fleet, operator *outside.Operator) []nemesis.Nemesis {
	return append(nemesis.OfMembers(struct {
		*fleet
		*outside.Operator
	}{f, operator}), &diskLoss{fleet: f})
}

// operator returns the client that changes the membership over HTTP.
func (f *fleet) operator(transport http.RoundTripper) *outside.Operator {
	return outside.New(f.Addresses(), transport).Operator(f.IDs())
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

// setInitial chooses the initial members before the first start. All other nodes start by joining them.
func (f *fleet) setInitial(ids []string) {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.initial = ids
	for _, id := range f.IDs() {
		f.state.members.joins[id] = !slices.Contains(ids, id)
	}
}

// initial returns the initial members.
func (f *fleet) initial() []string {
	f.state.Lock()
	defer f.state.Unlock()
	if f.state.members.initial == nil {
		return f.IDs()
	}
	return f.state.members.initial
}

// Spares returns the IDs of the nodes that are not members until Join.
func (f *fleet) Spares() []string {
	var ids []string
	for i := range spares {
		ids = append(ids, string(rune('a'+len(f.peers)+i)))
	}
	return ids
}

// everyone returns the IDs of all nodes, including spares and mirrors.
func (f *fleet) everyone() []string { return slices.Concat(f.IDs(), f.Spares(), f.mirrors) }

// CanJoin returns nil.
func (f *fleet) CanJoin() error { return nil }

// addressLocked returns a node's address.
func (f *fleet) addressLocked(id string) string {
	return fmt.Sprintf("%s:%d", id, 7000+f.state.members.moves[id])
}

// Move gives a node another port from its next start on.
func (f *fleet) Move(id string) error {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.moves[id]++
	return nil
}

// Dismiss allows a node to stop by itself until Join.
func (f *fleet) Dismiss(id string) error {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.dismissed[id] = true
	f.state.excuses[id] = nodes.NewExcuse(true, fails(f.state.disks[id]))
	return nil
}

// readmit undoes Dismiss from a node's next start on.
func (f *fleet) readmit(id string) {
	f.state.Lock()
	defer f.state.Unlock()
	f.state.members.dismissed[id] = false
}

// Join kills a node and restarts it with empty storage.
func (f *fleet) Join(id string) error {
	if err := f.Kill(id); err != nil {
		return err
	}
	f.keep(id, nil)
	if err := f.empty(id); err != nil {
		return err
	}
	f.state.Lock()
	f.state.members.joins[id], f.state.members.dismissed[id] = true, false
	f.state.Unlock()
	return f.Start(id)
}

// empty deletes a node's stored data.
func (f *fleet) empty(id string) error {
	f.renew(id)
	if f.stores == nil {
		return nil
	}
	stored, err := os.ReadDir(f.dirs[id])
	problems := []error{err}
	for _, entry := range stored {
		problems = append(problems, os.RemoveAll(filepath.Join(f.dirs[id], entry.Name())))
	}
	return errors.Join(append(problems, files.Flush(f.dirs[id]))...)
}

// configurePeers configures a starting node with the current addresses of the others.
func (f *fleet) configurePeers(cfg *cluster.Config) {
	if f.isMirror(cfg.ID) {
		cfg.Discover = f.discover
		return
	}
	initial := f.initial()
	f.state.Lock()
	defer f.state.Unlock()
	cfg.JoinToken, cfg.Advertise, cfg.Peers = joinToken, f.addressLocked(cfg.ID), nil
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
func (f *fleet) discover(context.Context) (addresses []string, err error) {
	f.state.Lock()
	defer f.state.Unlock()
	for _, id := range f.IDs() {
		addresses = append(addresses, f.addressLocked(id))
	}
	return addresses, nil
}
