package transactions

import (
	"context"
	"fmt"
	"sync"

	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Rooms and places are few, so that several clients always compete for the last place.
const (
	rooms  = 3
	places = 2
)

// Bookings tests transactions for phantoms. A guest books a place under a unique key if the room's
// list is short enough. Two transactions that see the same list conflict only through the list
// itself. Other guests book numbered seats, several in one transaction, or sign up with an address that must be unique.
type Bookings struct {
	mu           sync.Mutex
	guests, done int
	findings     []string
}

func roomPath(room int) tree.Path { return tree.Path{"rooms", fmt.Sprint(room)} }

// Step implements world.Workload.
func (b *Bookings) Step(c *world.Client, n world.Node) {
	room := c.Pick("room", rooms)
	ctx, cancel := c.Timeout()
	defer cancel()
	var err error
	switch c.Choose("call", 2, 4, 1, 4, 4) {
	case 0:
		b.look(ctx, c, n)
		return
	case 1:
		guest, byQuery := b.next(), c.Pick("listing", 2) == 0
		_, err = n.Transact(ctx, func(v world.View) error { return book(v, room, guest, byQuery) })
	case 2:
		guest := b.next()
		_, err = n.Transact(ctx, func(v world.View) error { return bookByTree(v, n, room, guest) })
	case 3:
		err = changeSeats(ctx, c, n)
	default:
		err = changeAccounts(ctx, c, n)
	}
	if err == nil {
		b.made()
	} else if !world.Expected(err) {
		c.Find("a booking failed unexpectedly: %v", err)
	}
}

// book adds the guest to the room, or removes another guest if the room is full.
func book(v world.View, room int, guest string, byQuery bool) error {
	path := roomPath(room)
	there := v.Keys(path, byQuery)
	if len(there) < places {
		return v.Insert(path.Child(guest))
	}
	return v.Remove(path.Child(there[0]))
}

// bookByTree is like book, but counts the guests in the node's tree. That is safe because the transaction
// has listed them, on committed data that is no newer than that tree.
func bookByTree(v world.View, n world.Node, room int, guest string) error {
	path := roomPath(room)
	there := v.Keys(path, false)
	if item, _ := n.Tree().Get(path); item.Len() < places || len(there) == 0 {
		return v.Insert(path.Child(guest))
	}
	return v.Remove(path.Child(there[0]))
}

func (b *Bookings) next() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.guests++
	return fmt.Sprint("guest", b.guests)
}

func (b *Bookings) made() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done++
}

// look counts the guests of all rooms, and the owners of all addresses.
func (b *Bookings) look(ctx context.Context, c *world.Client, n world.Node) {
	state, err := n.Read(ctx)
	if err != nil {
		if !world.Expected(err) {
			c.Find("a read failed unexpectedly: %v", err)
		}
		return
	}
	b.count(c.Home, state)
}

func (b *Bookings) count(on string, state *tree.Tree) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done++
	b.findings = append(b.findings, sharedAddresses(on, state)...)
	for room := range rooms {
		if item, _ := state.Get(roomPath(room)); item.Len() > places {
			b.findings = append(b.findings, fmt.Sprintf("on %s, room %d is overbooked: it has %d guests at revision %d, want at most %d", on, room, item.Len(), state.Revision(), places))
		}
	}
}

// ReadBack implements world.Workload.
func (b *Bookings) ReadBack(c *world.Client, n world.Node) { b.count(c.Home, n.Tree()) }

// Check implements world.Workload.
func (b *Bookings) Check() (findings []string, done int) { return b.findings, b.done }
