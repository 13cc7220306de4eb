package fsm

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// modelLifetimes is the model's lifetime index. It uses the machine's keys, because key order
// determines the order of a cascade's steps.
type modelLifetimes struct {
	of    map[string]*modelLifetime
	ended []modelEnd
	// sessions counts session records, to give each a unique creation number.
	sessions uint64
}

type modelLifetime struct {
	key     string
	path    tree.Path // nil for a session
	created uint64
	session uint64
	// ttl is 0 without a lease, and due is 0 until the second tick. The flag is set by the first
	// tick.
	ttl, due   uint64
	ticked     bool
	owners     map[string]uint64
	dependents map[string]uint64
	leave      []protocol.Operation
}

type modelEnd struct {
	of         *modelLifetime
	dependents map[string]uint64
	leave      []protocol.Operation
}

func (l modelLifetimes) clone() modelLifetimes {
	of := map[string]*modelLifetime{}
	for key, record := range l.of {
		own := *record
		own.owners, own.dependents = maps.Clone(record.owners), maps.Clone(record.dependents)
		of[key] = &own
	}
	return modelLifetimes{of, slices.Clone(l.ended), l.sessions}
}

func (l *modelLifetime) follows() bool { return len(l.dependents) > 0 || len(l.leave) > 0 }

func (m *model) has(path tree.Path) bool {
	_, ok := lookup(m.root, path)
	return ok
}

func (m *model) alive(l *modelLifetime) bool {
	return l.path == nil || m.has(l.path) && m.stamps.created[pathKey(l.path)] == l.created
}

// lifetimeAt returns the lifetime record of the item at path.
func (m *model) lifetimeAt(path tree.Path) *modelLifetime {
	key, created := itemKey(path), m.stamps.created[pathKey(path)]
	if old := m.lives.of[key]; old != nil && old.created == created {
		return old
	} else if old != nil {
		m.end(old)
	}
	m.lives.of[key] = &modelLifetime{key: key, path: path, created: created, owners: map[string]uint64{}, dependents: map[string]uint64{}}
	return m.lives.of[key]
}

// operateLifetime applies a lifetime operation.
func (m *model) operateLifetime(o protocol.Operation) protocol.Code {
	if len(o.Path) == 0 {
		o.Path = m.written
	}
	switch {
	case len(o.Path) == 0:
		return protocol.CodeInvalid
	case !m.has(o.Path):
		return protocol.CodeNotFound
	case o.Kind == protocol.OpKeepWhile && o.Keeper.Equal(o.Path):
		return protocol.CodeInvalid
	case o.Kind == protocol.OpKeepWhile && !m.has(o.Keeper):
		return protocol.CodeNotFound
	}
	m.written = o.Path
	if o.Kind == protocol.OpKeepWhile {
		m.lifetimeAt(o.Path) // ending a stale record here may delete the owner's record
		m.addOwner(o.Path, m.lifetimeAt(o.Keeper))
		return protocol.CodeOK
	}
	item := m.lifetimeAt(o.Path)
	switch o.Kind {
	case protocol.OpExpire:
		item.grant(uint64(o.Value.Int()))
	case protocol.OpPersist:
		item.ttl = 0
		m.release(item, "")
	case protocol.OpEphemeral:
		m.keepBySession(item, uint64(o.Value.Int()))
	case protocol.OpOnLeave:
		item.leave = o.Leave
	}
	m.prune(item)
	return protocol.CodeOK
}

func (l *modelLifetime) grant(ttl uint64) { l.ttl, l.due, l.ticked = ttl, 0, false }

func (m *model) addOwner(path tree.Path, owner *modelLifetime) {
	item := m.lifetimeAt(path)
	item.owners[owner.key], owner.dependents[item.key] = owner.created, item.created
}

func (m *model) keepBySession(item *modelLifetime, ttl uint64) {
	key := sessionKey(m.session)
	for owner := range item.owners {
		if strings.HasPrefix(owner, "s") && owner != key {
			m.release(item, owner)
		}
	}
	session := m.lives.of[key]
	if session == nil {
		m.lives.sessions++
		session = &modelLifetime{key: key, session: m.session, created: m.lives.sessions, dependents: map[string]uint64{}}
		m.lives.of[key] = session
	}
	if session.ttl != ttl {
		session.grant(ttl)
	}
	m.addOwner(item.path, session)
}

// release detaches an item from one owner, or from all if which is empty.
func (m *model) release(item *modelLifetime, which string) {
	for key := range item.owners {
		if which != "" && which != key {
			continue
		}
		delete(item.owners, key)
		if owner := m.lives.of[key]; owner != nil {
			delete(owner.dependents, item.key)
			m.prune(owner)
		}
	}
}

// prune deletes an empty record.
func (m *model) prune(l *modelLifetime) {
	if !l.follows() && (l.path == nil || l.ttl == 0 && len(l.owners) == 0) {
		delete(m.lives.of, l.key)
	}
}

func (m *model) end(l *modelLifetime) {
	delete(m.lives.of, l.key)
	m.release(l, "")
	if l.follows() {
		m.lives.ended = append(m.lives.ended, modelEnd{l, l.dependents, l.leave})
	}
}

// endRemoved ends the lifetimes of items that o removed, if they have dependents or on-leave
// operations or were created in the current change. It visits a merged object field by field.
func (m *model) endRemoved(o protocol.Operation) {
	if o.Value.Kind() == tree.Object && (o.Kind == protocol.OpSet || o.Kind == protocol.OpUpdate) {
		for key, member := range o.Value.Members() {
			m.endRemoved(protocol.Operation{Kind: o.Kind, Path: o.Path.Child(key), Value: member})
		}
		return
	}
	var ended []*modelLifetime
	for _, l := range m.lives.of {
		isNew := l.created == m.revision+1
		if l.path.HasPrefix(o.Path) && (isNew || l.follows()) && !m.alive(l) {
			ended = append(ended, l)
		}
	}
	slices.SortFunc(ended, func(a, b *modelLifetime) int { return cmp.Compare(a.key, b.key) })
	for _, l := range ended {
		if m.lives.of[l.key] == l {
			m.end(l)
		}
	}
}

// cascade runs all queued cascades. Generated logs are too short to reach maxCascadeSteps.
func (m *model) cascade() {
	for len(m.lives.ended) > 0 {
		first := m.lives.ended[0]
		for _, key := range slices.Sorted(maps.Keys(first.dependents)) {
			dependent := m.lives.of[key]
			if dependent == nil || dependent.created != first.dependents[key] {
				continue
			}
			if owner, held := dependent.owners[first.of.key]; held && owner == first.of.created {
				m.end(dependent)
				m.expel(dependent)
			}
		}
		m.lives.ended = m.lives.ended[1:]
		m.runOnLeave(first.leave)
	}
}

func (m *model) expel(l *modelLifetime) {
	if l.path != nil && m.alive(l) {
		m.put(with(m.root, l.path, nil, true))
		m.endRemoved(protocol.Operation{Kind: protocol.OpRemove, Path: l.path})
	}
}

func (m *model) runOnLeave(operations []protocol.Operation) {
	work := m.clone()
	for _, o := range operations {
		if _, code := work.operate(o); code != protocol.CodeOK {
			// Generated keys are not reused after a rollback.
			m.created, m.written = work.created, work.written
			return
		}
	}
	*m = *work
}

// tick advances the clock and expires leases, earliest first.
func (m *model) tick(elapsed uint64) {
	m.clock += elapsed
	m.created = 0
	var over, leased []*modelLifetime
	for _, l := range m.lives.of {
		switch {
		case l.ttl == 0:
			continue
		case !l.ticked:
			l.ticked = true
			continue
		case l.due == 0:
			l.due = m.clock + l.ttl + 1
		}
		leased = append(leased, l)
	}
	slices.SortFunc(leased, func(a, b *modelLifetime) int { return cmp.Or(cmp.Compare(a.due, b.due), cmp.Compare(a.key, b.key)) })
	for len(leased) > 0 && leased[0].due <= m.clock {
		over, leased = append(over, leased[0]), leased[1:]
	}
	for _, l := range over {
		m.end(l)
		m.expel(l)
	}
	leased = slices.DeleteFunc(leased, func(l *modelLifetime) bool { return m.lives.of[l.key] != l })
	for _, first := range leased[:min(len(leased), maxStaleChecks)] {
		if !m.alive(first) {
			m.end(first)
		}
	}
	m.cascade()
	m.commit()
}

// refresh renews a session's lease.
func (m *model) refresh(session uint64) protocol.Code {
	held := m.lives.of[sessionKey(session)]
	if held == nil {
		return protocol.CodeNotFound
	}
	keys := slices.Sorted(maps.Keys(held.dependents))
	for _, key := range keys[:min(len(keys), maxStaleChecks)] {
		if dependent := m.lives.of[key]; dependent != nil && !m.alive(dependent) {
			m.end(dependent)
		}
	}
	if m.lives.of[held.key] == nil {
		return protocol.CodeNotFound
	}
	held.grant(held.ttl)
	return protocol.CodeOK
}

// leave revokes a session's lease.
func (m *model) leave(session uint64) {
	m.created = 0
	if held := m.lives.of[sessionKey(session)]; held != nil {
		m.end(held)
	}
	m.cascade()
	m.commit()
}

// compareLeases compares the machine's leases with the model's.
func (m *model) compareLeases(t *testing.T, state State) {
	t.Helper()
	for _, l := range m.lives.of {
		left, ok := state.Lease(l.path)
		if l.path == nil {
			left, ok = state.SessionLease(l.session)
		}
		expected := l.ttl
		if l.due > 0 {
			expected = min(l.ttl, l.due-m.clock)
		}
		if want := m.alive(l) && l.ttl > 0; ok != want || want && left != expected {
			t.Fatalf("lease of %v: %d left, %v; want %d, %v", l.path, left, ok, expected, want)
		}
	}
}
