package network

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/nemesis"
)

// ErrUnknownNode means that no node has the given ID.
var ErrUnknownNode = errors.New("unknown node")

// route is one direction between two nodes.
type route struct{ from, to string }

// lines are all directions between nodes.
type lines struct {
	ids []string
	mu  sync.Mutex
	// all holds every direction, and touched counts the affected packets. Both are guarded by mu.
	all     map[route]*line
	touched uint64
}

// newLines returns healthy lines, each with its own random source.
func newLines(ids []string, seed uint64) *lines {
	l := &lines{ids: ids, all: map[route]*line{}}
	for _, from := range ids {
		for _, to := range ids {
			if from != to {
				l.all[route{from, to}] = &line{random: rand.New(rand.NewPCG(seed, uint64(len(l.all))))}
			}
		}
	}
	return l
}

// IDs returns a new slice of all node IDs.
func (l *lines) IDs() []string { return slices.Clone(l.ids) }

// Touched returns how many packets faults have dropped, delayed, duplicated or changed.
func (l *lines) Touched() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.touched
}

// SetLink sets the behavior of a direction and resets its queue.
func (l *lines) SetLink(from, to string, link nemesis.Link) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	own, ok := l.all[route{from, to}]
	if !ok {
		return fmt.Errorf("%w: there is no link from %q to %q", ErrUnknownNode, from, to)
	}
	*own = line{link: link, random: own.random}
	return nil
}

// note counts an affected packet. The caller holds mu.
func (l *lines) note(touched bool) {
	if touched {
		l.touched++
	}
}
