package sim

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

func TestRoomsAreNotOverbooked(t *testing.T) {
	tier.Slow(t)
	holds(t, "bookings")
}

// Rooms and places are few, so that several clients always compete for the last place.
const (
	rooms  = 3
	places = 2
)

// bookings tests transactions for phantoms. A guest books a place under a unique key if the room's
// list is short enough. Two transactions that see the same list conflict only through the list
// itself.
type bookings struct {
	mu           sync.Mutex
	guests, done int
	findings     []string
}

func roomPath(room int) tree.Path { return tree.Path{"rooms", fmt.Sprint(room)} }

func (b *bookings) step(c *client, n node) {
	room := c.random.IntN(rooms)
	ctx, cancel := c.timeout()
	defer cancel()
	if c.random.IntN(4) == 0 {
		b.look(ctx, c, n)
		return
	}
	guest, byQuery := b.next(), c.random.IntN(2) == 0
	_, err := n.Transact(ctx, func(v view) error { return book(v, room, guest, byQuery) })
	if err == nil {
		b.made()
	} else if !expected(err) {
		c.find("a booking failed unexpectedly: %v", err)
	}
}

// book adds the guest to the room, or removes another guest if the room is full.
func book(v view, room int, guest string, byQuery bool) error {
	path := roomPath(room)
	there := v.Keys(path, byQuery)
	if len(there) < places {
		return v.Insert(path.Child(guest))
	}
	return v.Remove(path.Child(there[0]))
}

func (b *bookings) next() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.guests++
	return fmt.Sprint("guest", b.guests)
}

func (b *bookings) made() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done++
}

// look counts the guests of all rooms.
func (b *bookings) look(ctx context.Context, c *client, n node) {
	state, err := n.Read(ctx)
	if err != nil {
		if !expected(err) {
			c.find("a read failed unexpectedly: %v", err)
		}
		return
	}
	b.count(c.home, state)
}

func (b *bookings) count(on string, state *tree.Tree) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done++
	for room := range rooms {
		if item, _ := state.Get(roomPath(room)); item.Len() > places {
			b.findings = append(b.findings, fmt.Sprintf("on %s, room %d is overbooked: it has %d guests at revision %d, want at most %d", on, room, item.Len(), state.Revision(), places))
		}
	}
}

func (b *bookings) readBack(c *client, n node) { b.count(c.home, n.Tree()) }

func (b *bookings) check() (findings []string, done int) { return b.findings, b.done }
