package fsm

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// lifetimeWorkload draws commands that create, renew and end lifetimes. Their results do not depend on the
// order of the steps of a cascade.
type lifetimeWorkload struct {
	*rand.Rand
	// group is the number of leased items that some commands create at once.
	group int
}

func (w lifetimeWorkload) path() tree.Path {
	keys := []string{"a", "ab", "", "1", strings.Repeat("é", 125)}
	return series(1+w.IntN(3), func(int) string { return keys[w.IntN(len(keys))] })
}

func (w lifetimeWorkload) rule() protocol.Operation {
	ttl := tree.IntValue(10 + 40*w.Int64N(4))
	return []protocol.Operation{
		write(protocol.OpExpire, ttl), write(protocol.OpExpire, ttl), write(protocol.OpExpire, ttl, w.path()...), write(protocol.OpEphemeral, ttl), {Kind: protocol.OpPersist},
		{Kind: protocol.OpKeepWhile, Keeper: w.path()[:1]}, onLeave(nil, write(protocol.OpAdd, tree.IntValue(1), "left")), onLeave(nil),
	}[w.IntN(8)]
}

func (w lifetimeWorkload) command(d *driver) []byte {
	path, fields := w.path(), map[string]tree.Value{"a": word(w.IntN(3)), "ab": word(w.IntN(3)), "1": text(250 * w.IntN(3))}
	store := write([]protocol.OperationKind{protocol.OpSet, protocol.OpPut, protocol.OpInsert, protocol.OpUpdate}[w.IntN(4)], []tree.Value{word(w.IntN(3)), tree.ObjectValue(fields), nulls(3)}[w.IntN(3)], path...)
	operations := []protocol.Operation{store, w.rule(), w.rule()}[:1+w.IntN(3)]
	switch w.IntN(20) {
	case 0, 1, 2:
		return protocol.EncodeTick(w.Uint64N(20))
	case 3:
		return protocol.AppendCommand(nil, []protocol.Kind{protocol.KindRefresh, protocol.KindRefresh, protocol.KindLeave}[w.IntN(3)], protocol.Header{Session: d.session}, nil)
	case 4, 5:
		operations = []protocol.Operation{deletion(path...), {Kind: protocol.OpRemove, Path: w.path()}}[:1+w.IntN(2)]
	case 6:
		operations = append([]protocol.Operation{deletion(path...)}, operations...)
	case 7:
		operations = []protocol.Operation{write(protocol.OpRemoveAt, tree.IntValue(0), path...)}
	case 8:
		operations = []protocol.Operation{write(protocol.OpSet, tree.ObjectValue(fields), "marked", path[0]), {Kind: protocol.OpDeleteWhenEmpty}, day()}[:2+w.IntN(2)]
	case 9:
		operations = []protocol.Operation{write(protocol.OpPut, tree.ObjectValue(nil), "marked", path[0])}
	case 10:
		operations = nil
		for i := range w.group {
			operations = append(operations, write(protocol.OpSet, word(i), path.Child(strconv.Itoa(i))...), write(protocol.OpExpire, tree.IntValue(50+int64(i%2))))
		}
	}
	return d.encode(protocol.Transaction{Operations: operations})
}

// step applies one command in an entry of its own.
func (d *driver) step(command []byte) protocol.Answer {
	d.index++
	return applied(d.t, d.Machine, commandLog(d.index, command))[0]
}

// The hashes cover the responses and digests of release 86f8da97, and of f897c8ae for level 8. Never change them:
// the logs of those releases must replay to the same state.
func TestLifetimesOfReleasedLevelsAreUnchanged(t *testing.T) {
	for _, c := range []struct {
		level           protocol.Level
		commands, group int
		want            string
	}{
		{2, 300, 70, "14f71e6bdfe50400"}, {3, 300, 70, "4635a2149687efc5"}, {4, 600, 70, "3d6c4c1768ad9df1"}, {8, 1500, 70, "f9f10783de509df5"},
		{3, 20_000, 70, "2b74192771b68964"}, {4, 20_000, 70, "5a919e2e0c5f1642"}, {4, 2000, 2000, "2b931c2c27d1a8b6"},
	}[:tier.Pick(4, 7)] {
		w, d, sum := lifetimeWorkload{rand.New(rand.NewPCG(uint64(c.level), 5)), c.group}, newDriver(t, c.level), sha256.New()
		for range c.commands {
			answer, s := d.step(w.command(d)), d.State()
			fmt.Fprintln(sum, int(answer.Code), answer.At, s.Tree.Digest(), s.Lives.Digest(), s.MemoryUnder(protocol.NarrowModel))
		}
		if got := fmt.Sprintf("%.8x", sum.Sum(nil)); got != c.want {
			t.Errorf("%d commands at level %d: got %s, want %s", c.commands, c.level, got, c.want)
		}
	}
}

// observable describes what users can see of the state and its lifetimes.
func observable(s State) []string {
	lines := []string{s.Tree.Digest().String()}
	for _, o := range s.Lasting() {
		left, _ := s.Lease(o.Path)
		session, item := s.Owners(o.Path)
		lines = append(lines, fmt.Sprint(string(protocol.AppendOperations(nil, []protocol.Operation{o})), left, session, item, s.DeletedWhenEmpty(o.Path)))
	}
	slices.Sort(lines)
	return lines
}

// unreverted returns the outermost paths that a revert of the last command would not bring back.
func unreverted(s State) (paths []tree.Path) {
	for _, change := range s.Changes {
		paths = append(paths, change.Effects().Temporary...)
	}
	return outermost(paths)
}

// One machine stays at level 4. The other is raised at some point, and has a replica that applies
// batches and restarts from snapshots.
func TestOrderedRecordsBehaveLikeHashedOnes(t *testing.T) {
	for seed := range uint64(tier.Pick(3, 60)) {
		w := lifetimeWorkload{rand.New(rand.NewPCG(seed, 6)), fewRemoved + 2}
		hashed, ordered, replica := newDriver(t, 4), newDriver(t, 4), newDriver(t, 4)
		var batch [][]byte
		for i := range 200 {
			if i == int(seed%3)*60 {
				ordered.step(protocol.EncodeRaise(protocol.OrderedLevel))
				batch = append(batch, protocol.EncodeRaise(protocol.OrderedLevel))
			}
			command := w.command(hashed)
			want, got := hashed.step(command), ordered.step(command)
			a, b := hashed.State(), ordered.State()
			if got.Code != want.Code || got.At != want.At || a.Tree.Digest() != b.Tree.Digest() || !slices.EqualFunc(unreverted(a), unreverted(b), tree.Path.Equal) {
				t.Fatalf("seed %d, command %d: got %+v and removed %v, want %+v and %v", seed, i, got, unreverted(b), want, unreverted(a))
			}
			batch = append(batch, command)
			if i%20 < 19 {
				continue
			}
			if !slices.Equal(observable(a), observable(b)) || b.garbage() > 0 {
				t.Fatalf("seed %d, command %d: got %q and %d bytes of garbage, want %q", seed, i, observable(b), b.garbage(), observable(a))
			}
			applied(t, replica.Machine, commandLog(ordered.index, batch...))
			replica.Machine, batch = restored(t, persist(t, replica.Machine)), nil
			if replica.State().Lives.Digest() != b.Lives.Digest() {
				t.Fatalf("seed %d, command %d: the replica differs", seed, i)
			}
		}
	}
}
