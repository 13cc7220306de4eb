package fsm

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// model is a naive reference implementation of the machine. Its tree is nested maps that are copied
// for each operation, and its sessions keep all results. It supports objects and leaves, but not
// arrays.
type model struct {
	root     map[string]any
	revision uint64
	stamps   stamps
	clock    uint64
	lives    modelLifetimes
	sessions map[uint64]*modelSession
	last     uint64
	// session, created and written describe the current transaction, and changed reports whether it
	// has modified the tree.
	session uint64
	created int
	written tree.Path
	changed bool
}

// stamps holds revisions for each path in its text form.
type stamps struct {
	// created is the item's creation revision, modified is the last change to the item itself, and
	// newest is the last change in its subtree.
	created, modified, newest map[string]uint64
}

func newStamps() stamps {
	return stamps{created: map[string]uint64{}, modified: map[string]uint64{}, newest: map[string]uint64{}}
}

func (s stamps) clone() stamps {
	return stamps{maps.Clone(s.created), maps.Clone(s.modified), maps.Clone(s.newest)}
}

type modelSession struct {
	floor   uint64
	answers map[uint64]protocol.Answer
}

func newModel() *model {
	return &model{
		root:     map[string]any{},
		stamps:   newStamps(),
		lives:    modelLifetimes{of: map[string]*modelLifetime{}},
		sessions: map[uint64]*modelSession{},
	}
}

// answer returns the result that the machine must return for a command.
func (m *model) answer(data []byte, index uint64) protocol.Answer {
	command, err := protocol.DecodeCommand(data)
	if err != nil {
		return protocol.Answer{Code: protocol.CodeOf(err), Revision: m.revision}
	}
	h := command.Header
	s := m.sessions[h.Session]
	switch {
	case command.Kind == protocol.KindOpenSession:
		m.last = max(m.last+1, index*protocol.SessionsPerEntry)
		m.sessions[m.last] = &modelSession{floor: 1, answers: map[uint64]protocol.Answer{}}
		return protocol.Answer{Revision: m.revision, Detail: m.last}
	case command.Kind == protocol.KindTick:
		m.tick(command.Elapsed)
		return protocol.Answer{Revision: m.revision}
	case command.Kind == protocol.KindRefresh:
		return protocol.Answer{Code: m.refresh(h.Session), Revision: m.revision}
	case command.Kind == protocol.KindLeave:
		m.leave(h.Session)
		return protocol.Answer{Revision: m.revision}
	case s == nil:
		return protocol.Answer{Code: protocol.CodeUnknownSession, Revision: m.revision}
	case command.Kind == protocol.KindResolve:
		return m.resolve(s, h)
	case h.Floor < 1 || h.Floor > h.Sequence || h.Sequence >= h.Floor+protocol.MaxWindow:
		return protocol.Answer{Code: protocol.CodeInvalid, Revision: m.revision}
	}
	s.floor = max(s.floor, h.Floor)
	if h.Sequence < s.floor {
		return protocol.Answer{Code: protocol.CodeAnswered, Revision: m.revision}
	}
	if _, answered := s.answers[h.Sequence]; !answered {
		s.answers[h.Sequence] = m.decide(command)
	}
	return s.answers[h.Sequence]
}

// resolve applies a KindResolve command.
func (m *model) resolve(s *modelSession, h protocol.Header) protocol.Answer {
	switch {
	case h.Floor != 0 || h.Sequence == 0:
		return protocol.Answer{Code: protocol.CodeInvalid, Revision: m.revision}
	case h.Sequence >= s.floor+protocol.MaxWindow:
		return protocol.Answer{Code: protocol.CodeUnknownSession, Revision: m.revision}
	case h.Sequence < s.floor:
		return protocol.Answer{Code: protocol.CodeAnswered, Revision: m.revision}
	}
	if _, answered := s.answers[h.Sequence]; !answered {
		s.answers[h.Sequence] = protocol.Answer{Code: protocol.CodeGivenUp, Revision: m.revision}
	}
	return s.answers[h.Sequence]
}

// decide applies a command to a copy of the model, and keeps the copy on success.
func (m *model) decide(command protocol.Command) protocol.Answer {
	operations, answer := command.Operations, protocol.Answer{Revision: m.revision}
	for i, c := range command.Conditions {
		code, detail := m.check(c)
		if code == protocol.CodeOK {
			continue
		}
		answer.At, answer.Detail = uint32(i+1), detail
		if !command.HasElse {
			answer.Code = code
			return answer
		}
		operations, answer.Else = command.Else, true
		break
	}
	work := m.clone()
	work.session, work.created, work.written, work.changed = command.Header.Session, 0, nil, false
	for i, o := range operations {
		result, code := work.operate(o)
		if code != protocol.CodeOK {
			return protocol.Answer{Code: code, Revision: m.revision, At: uint32(len(command.Conditions) + i + 1), Else: answer.Else}
		}
		answer.AddResult(i, result)
	}
	work.cascade()
	work.commit()
	*m = *work
	answer.Revision = m.revision
	return answer
}

func (m *model) clone() *model {
	work := *m
	work.stamps, work.lives = m.stamps.clone(), m.lives.clone()
	return &work
}

func (m *model) commit() {
	if m.changed {
		m.revision++
	}
	m.changed = false
}

// put replaces the root and updates the revisions.
func (m *model) put(root map[string]any) {
	m.changed = m.stamps.note("", m.root, root, m.revision+1) || m.changed
	m.root = root
}

// operate applies one operation.
func (m *model) operate(o protocol.Operation) (tree.Value, protocol.Code) {
	var result tree.Value
	if o.Kind >= protocol.OpExpire {
		return result, m.operateLifetime(o)
	}
	if o.Kind == protocol.OpCreate {
		o = protocol.Operation{Kind: protocol.OpInsert, Path: o.Path.Child(fmt.Sprintf("%016d-%04d", m.revision+1, m.created)), Value: o.Value}
		result = tree.StringValue(o.Path[len(o.Path)-1])
		m.created++
	}
	numeric := isNumeric(o.Kind)
	o, code := computed(m.root, o)
	if code != protocol.CodeOK {
		return tree.Value{}, code
	}
	if numeric {
		result = o.Value
	}
	after, code := operated(m.root, o)
	if code != protocol.CodeOK {
		return tree.Value{}, code
	}
	m.put(after)
	m.written = o.Path
	m.endRemoved(o)
	return result, protocol.CodeOK
}

func (m *model) check(c protocol.Condition) (protocol.Code, uint64) {
	path := c.At()
	value, exists := lookup(m.root, path)
	key := pathKey(path)
	newest, holds := m.stamps.newest[key], true
	if !exists {
		newest = 0
	}
	switch c.Kind {
	case protocol.CondMissing:
		if exists {
			return protocol.CodeExists, newest
		}
		return protocol.CodeOK, 0
	case protocol.CondResult:
		result, _ := tree.ValueOf(value)
		if protocol.SumResult(result, exists) != c.Sum {
			return protocol.CodeConflict, newest
		}
		return protocol.CodeOK, 0
	case protocol.CondUnmodified:
		holds = newest <= c.Revision && c.Revision <= m.revision
	case protocol.CondItemUnmodified:
		holds = m.stamps.modified[key] <= c.Revision && c.Revision <= m.revision
	case protocol.CondHeld:
		holds = m.stamps.created[key] == c.Revision
	case protocol.CondEquals:
		holds = reflect.DeepEqual(value, c.Value.Any())
	}
	switch {
	case !exists:
		return protocol.CodeNotFound, 0
	case !holds:
		return protocol.CodeConflict, newest
	}
	return protocol.CodeOK, 0
}

func isNumeric(kind protocol.OperationKind) bool {
	return kind == protocol.OpAdd || kind == protocol.OpMin || kind == protocol.OpMax
}

// computed converts a numeric operation to the equivalent set operation.
func computed(root map[string]any, o protocol.Operation) (protocol.Operation, protocol.Code) {
	if !isNumeric(o.Kind) || len(o.Path) == 0 {
		return o, protocol.CodeOK
	}
	old, exists := lookup(root, o.Path)
	set := protocol.Operation{Kind: protocol.OpSet, Path: o.Path, Value: o.Value}
	if !exists {
		return set, protocol.CodeOK
	}
	f, isFloat := old.(float64)
	i, isInt := old.(int64)
	switch given := o.Value.Any().(type) {
	case int64:
		switch {
		case isInt:
			set.Value = tree.IntValue(map[protocol.OperationKind]int64{protocol.OpAdd: i + given, protocol.OpMin: min(i, given), protocol.OpMax: max(i, given)}[o.Kind])
			return set, protocol.CodeOK
		case isFloat:
			return floated(set, o.Kind, f, float64(given)), protocol.CodeOK
		}
	case float64:
		if isFloat {
			return floated(set, o.Kind, f, given), protocol.CodeOK
		}
	}
	return protocol.Operation{}, protocol.CodeWrongKind
}

func floated(set protocol.Operation, kind protocol.OperationKind, a, b float64) protocol.Operation {
	set.Value = tree.FloatValue(map[protocol.OperationKind]float64{protocol.OpAdd: a + b, protocol.OpMin: min(a, b), protocol.OpMax: max(a, b)}[kind])
	return set
}

// operated returns root after an operation.
func operated(root map[string]any, o protocol.Operation) (map[string]any, protocol.Code) {
	old, exists := lookup(root, o.Path)
	value := o.Value.Any()
	_, isObject := value.(map[string]any)
	switch {
	case len(o.Path) == 0 && !isObject:
		return nil, protocol.CodeInvalid
	case o.Kind == protocol.OpInsert && exists:
		return nil, protocol.CodeExists
	case !exists && (o.Kind == protocol.OpUpdate || o.Kind == protocol.OpReplace || o.Kind == protocol.OpRemove):
		return nil, protocol.CodeNotFound
	case o.Kind == protocol.OpRemove || o.Kind == protocol.OpDelete && exists:
		return with(root, o.Path, nil, true), protocol.CodeOK
	case o.Kind == protocol.OpDelete:
		return root, protocol.CodeOK
	case o.Kind != protocol.OpReplace:
		value = merged(old, value)
	}
	return with(root, o.Path, value, false), protocol.CodeOK
}

// merged returns the result of merging value into old.
func merged(old, value any) any {
	members, isObject := value.(map[string]any)
	if !isObject {
		return value
	}
	result := map[string]any{}
	if was, ok := old.(map[string]any); ok {
		result = maps.Clone(was)
	}
	for key, member := range members {
		result[key] = merged(result[key], member)
	}
	return result
}

// with returns a copy of object in which path is set to value, or removed.
func with(object map[string]any, path tree.Path, value any, remove bool) map[string]any {
	if len(path) == 0 {
		return value.(map[string]any)
	}
	result := maps.Clone(object)
	switch {
	case len(path) > 1:
		child, _ := object[path[0]].(map[string]any)
		if child == nil {
			child = map[string]any{}
		}
		result[path[0]] = with(child, path[1:], value, remove)
	case remove:
		delete(result, path[0])
	default:
		result[path[0]] = value
	}
	return result
}

func lookup(value any, path tree.Path) (any, bool) {
	for _, key := range path {
		object, _ := value.(map[string]any)
		child, ok := object[key]
		if !ok {
			return nil, false
		}
		value = child
	}
	return value, true
}

// pathKey returns the map key for a path. Generated keys contain no slash.
func pathKey(path tree.Path) string {
	if len(path) == 0 {
		return ""
	}
	return "/" + strings.Join(path, "/")
}

// note records revision for every item at or below path whose subtree differs between the two
// values. It reports whether there is a difference.
func (s stamps) note(path string, before, after any, revision uint64) bool {
	if reflect.DeepEqual(before, after) {
		return false
	}
	s.newest[path] = revision
	old, wasObject := before.(map[string]any)
	now, isObject := after.(map[string]any)
	if before == newChild {
		s.created[path] = revision
	}
	if !wasObject || !isObject || !slices.Equal(slices.Sorted(maps.Keys(old)), slices.Sorted(maps.Keys(now))) {
		s.modified[path] = revision
	}
	for key, child := range now {
		if was, existed := old[key]; !existed {
			s.note(path+"/"+key, newChild, child, revision)
		} else {
			s.note(path+"/"+key, was, child, revision)
		}
	}
	return true
}

// newChild is a placeholder for a missing item. No value equals it.
var newChild any = make(chan int)

// compare checks that the tree matches the model.
func (m *model) compare(t *testing.T, got *tree.Tree) {
	t.Helper()
	if value := got.Root().Value().Any(); !reflect.DeepEqual(value, any(m.root)) || got.Revision() != m.revision {
		t.Fatalf("got %v at revision %d, want %v at %d", value, got.Revision(), m.root, m.revision)
	}
	m.compareStamps(t, nil, got.Root())
}

func (m *model) compareStamps(t *testing.T, path tree.Path, item tree.Item) {
	t.Helper()
	key := pathKey(path)
	got := [...]uint64{item.Created(), item.Modified(), item.Newest()}
	if want := [...]uint64{m.stamps.created[key], m.stamps.modified[key], m.stamps.newest[key]}; got != want {
		t.Fatalf("created, modified and newest revision at %q are %d, want %d", path, got, want)
	}
	for key, child := range item.Children() {
		m.compareStamps(t, path.Child(key), child)
	}
}

func TestMachineMatchesTheModel(t *testing.T) {
	for name, words := range map[string]vocabulary{"plain": plain, "living": living} {
		for seed := range uint64(tier.Pick(12, 60)) {
			t.Run(fmt.Sprintf("%s, seed %d", name, seed), func(t *testing.T) {
				machine, want := New(nil), newModel()
				for _, log := range planLogs(t, randomPlan(1000+seed, 1500), words) {
					if log.Type == raft.LogCommand {
						compareEntry(t, machine, want, log)
					}
				}
			})
		}
	}
}

func compareEntry(t *testing.T, machine *Machine, want *model, log *raft.Log) {
	t.Helper()
	commands, err := protocol.DecodeEntry(log.Data)
	if err != nil {
		t.Fatal(err)
	}
	for i, answer := range applied(t, machine, log) {
		if expected := want.answer(commands[i], log.Index); !reflect.DeepEqual(answer, expected) {
			t.Fatalf("entry %d, command %d: answer %+v, want %+v", log.Index, i+1, answer, expected)
		}
	}
	want.compare(t, machine.State().Tree)
	want.compareLeases(t, machine.State())
}
