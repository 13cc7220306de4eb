package fsm

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// keyedPlan is a random sequence of keyed writes, repetitions, lookups, ticks and restores, for a new machine.
type keyedPlan struct {
	// commands follow the raise to the first level.
	commands [][]byte
	// keys has each key that a command may use.
	keys []protocol.Key
}

// Never change what a seed generates: TestKeysReplayAsInTheRelease has its digests.
func newKeyedPlan(t testing.TB, seed uint64, length int) keyedPlan {
	random := rand.New(rand.NewPCG(seed, 8))
	p := keyedPlan{commands: [][]byte{openCommand()}}
	callers := []int{1, 3, 12, 256}[seed%4]
	for i := range 150 {
		sum := sha256.Sum256(fmt.Append(nil, seed, i%140)) // some IDs have two callers
		p.keys = append(p.keys, protocol.Key{Caller: uint8(random.IntN(callers)), ID: [16]byte(sum[:])})
	}
	scratch := New(nil)
	applied(t, scratch, commandLog(1, protocol.EncodeRaise(protocol.KeyLevel)))
	session := opened(t, scratch, 2)
	must := func(body []byte, err error) []byte {
		if err != nil {
			t.Fatal(err)
		}
		return body
	}
	submit := func(kind protocol.Kind, body []byte) {
		sequence := uint64(len(p.commands))
		p.commands = append(p.commands, protocol.AppendCommand(nil, kind, protocol.Header{Session: session, Sequence: sequence, Floor: sequence}, body))
	}
	capacity := uint64(40 << 10)
	for len(p.commands) < length {
		key := p.keys[random.IntN(len(p.keys))]
		key.Capacity, key.Request[0] = capacity, byte(random.IntN(12)/11)
		key.Earliest = []uint64{math.MaxUint64, math.MaxUint64, math.MaxUint64, 0, random.Uint64N(uint64(len(p.commands)))}[random.IntN(5)]
		if random.IntN(5) == 0 {
			key.Note[random.IntN(len(key.Note))] = random.Int64()
		}
		switch choice := random.IntN(200); {
		case choice < 3:
			p.commands = append(p.commands, protocol.EncodeTick(random.Uint64N(protocol.SessionTTL/2)))
		case choice < 5:
			capacity = []uint64{0, 3 << 10, 20 << 10, 40 << 10, math.MaxUint64}[random.IntN(5)]
		case choice < 6:
			submit(protocol.KindStage, must(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: encodeBackup(t, Backup{Tree: tree.New()})})))
			submit(protocol.KindRestoreAt, must(protocol.AppendKey(must(protocol.EncodeRestoreAt(protocol.Parts{Restore: 7, Count: 1}, protocol.RestorePoint{}, nil)), key)))
		default:
			operations := []protocol.Operation{increment, increment, increment}[:1+random.IntN(3)]
			if random.IntN(6) == 0 { // rolls the transaction back
				operations = append(operations, protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"missing"}})
			}
			submit(protocol.KindApply, must(protocol.AppendKey(must(protocol.EncodeBody(protocol.Transaction{Operations: operations})), key)))
		}
	}
	return p
}

// logs returns one entry for each command, after one that raises the level.
func (p keyedPlan) logs(level protocol.Level) []*raft.Log {
	logs := []*raft.Log{commandLog(1, protocol.EncodeRaise(level))}
	for _, command := range p.commands {
		logs = append(logs, commandLog(uint64(len(logs)+1), command))
	}
	return logs
}

// The hashes are those of release 5bf3641a, and cover each response and a snapshot after every 50 entries. Never change them.
func TestKeysReplayAsInTheRelease(t *testing.T) {
	tier.Long(t)
	for level, want := range map[protocol.Level]string{4: "564db4dca310289f43e7d729", 5: "30bdfd451d2d8a2585c91448", 7: "abb66140db83b922a5f50d34"} {
		sum := sha256.New()
		for seed := range uint64(4) {
			m := New(nil)
			for i, log := range newKeyedPlan(t, seed, 1500).logs(level) {
				sum.Write(protocol.AppendAnswers(nil, applied(t, m, log)))
				if i%50 == 0 {
					snapshot := persist(t, m)
					sum.Write(fmt.Append(snapshot, m.State().Lives.Digest(), m.State().KeyMemory()))
					m = restored(t, snapshot) // the release's snapshots must pass indexStoredKeys
				}
			}
		}
		if got := fmt.Sprintf("%x", sum.Sum(nil)[:12]); got != want {
			t.Errorf("level %d: got %s, want %s", level, got, want)
		}
	}
}
