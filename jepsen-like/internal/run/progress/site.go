package progress

import (
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"

	"example.com/gstate/jepsen-like/internal/faults/names"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Site is the machines of a cluster, with their links and their DNS. It is safe for concurrent use.
type Site struct {
	Names names.Table
	links nemesis.Links
	ids   []string
	// addressOf returns a machine's address.
	addressOf func(machine string) netip.Addr
	// moved is the node on the spare machine, or nil.
	moved atomic.Pointer[string]
}

// NewSite puts the nodes on the machines of links, in order, and publishes their names. There must be one more
// machine than nodes, to replace a machine that vanishes.
func NewSite(ids []string, links nemesis.Links, addressOf func(machine string) netip.Addr) *Site {
	s := &Site{links: links, ids: ids, addressOf: addressOf}
	for _, id := range ids {
		s.point(id, id)
	}
	return s
}

// Machine returns the machine on which a node runs or will start.
func (s *Site) Machine(id string) string {
	if moved := s.moved.Load(); moved != nil && *moved == id {
		return s.links.IDs()[len(s.ids)]
	}
	return s.links.IDs()[slices.Index(s.ids, id)]
}

// point makes the name of one node resolve to the current machine of the node target.
func (s *Site) point(id, target string) { s.Names.Set(names.Of(id), s.addressOf(s.Machine(target))) }

// connect sets both directions between a node's machine and those of the other nodes.
func (s *Site) connect(id string, link nemesis.Link) (err error) {
	for _, other := range s.ids {
		if own, far := s.Machine(id), s.Machine(other); own != far {
			err = errors.Join(err, s.links.SetLink(own, far, link), s.links.SetLink(far, own, link))
		}
	}
	return err
}

// unplug cuts a node's machine off from all others, including the spare.
func (s *Site) unplug(id string) error {
	cut, own, spare := nemesis.Link{Cut: true}, s.Machine(id), s.links.IDs()[len(s.ids)]
	return errors.Join(s.connect(id, cut), s.links.SetLink(own, spare, cut), s.links.SetLink(spare, own, cut))
}
