package fsm

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// benchmarkItems is the size of the tree that entries are applied to.
const benchmarkItems = 10_000

// benchmarkOperation writes 128 bytes to one of the items.
func benchmarkOperation(i int) []protocol.Operation {
	path := tree.Path{fmt.Sprintf("group%d", i%(benchmarkItems/100)), fmt.Sprintf("item%d", i%99)}
	return []protocol.Operation{{Kind: protocol.OpSet, Path: path, Value: tree.StringValue(fmt.Sprintf("%0128d", i))}}
}

// grown returns a machine with a session and n items.
func grown(b *testing.B, n int) (m *Machine, session uint64) {
	b.Helper()
	m = New(nil)
	session = opened(b, m, 1)
	for group := range n / 100 {
		members := map[string]tree.Value{}
		for i := range 99 {
			members[fmt.Sprintf("item%d", i)] = tree.StringValue(strings.Repeat("x", 128))
		}
		operation := protocol.Operation{Kind: protocol.OpInsert, Path: tree.Path{fmt.Sprintf("group%d", group)}, Value: tree.ObjectValue(members)}
		header := protocol.Header{Session: session, Sequence: uint64(group + 1), Floor: uint64(group + 1)}
		applied(b, m, commandLog(uint64(group+2), applyCommand(header, nil, []protocol.Operation{operation})))
	}
	if got := m.State().Tree.Len(); got != n {
		b.Fatalf("%d items, want %d", got, n)
	}
	return m, session
}

// benchmarkEntries returns n consecutive entries for a populated machine. Like a real node, it
// keeps the session's window short.
func benchmarkEntries(session uint64, n, commands int) []*raft.Log {
	logs := make([]*raft.Log, 0, n)
	sequence := uint64(benchmarkItems)
	for entry := range n {
		encoded := make([][]byte, 0, commands)
		floor := sequence + 1
		for range commands {
			sequence++
			encoded = append(encoded, applyCommand(protocol.Header{Session: session, Sequence: sequence, Floor: floor}, nil, benchmarkOperation(int(sequence))))
		}
		logs = append(logs, commandLog(uint64(benchmarkItems+entry), encoded...))
	}
	return logs
}

func BenchmarkApply(b *testing.B) {
	for _, commands := range []int{1, 64, 1024} {
		b.Run(fmt.Sprintf("entries of %d commands", commands), func(b *testing.B) {
			m, session := grown(b, benchmarkItems)
			logs := benchmarkEntries(session, 1+100_000/commands/10, commands)
			snapshot := persist(b, m)
			next := 0
			b.ReportAllocs()
			for b.Loop() {
				if next == len(logs) {
					b.StopTimer()
					m, next = restored(b, snapshot), 0
					b.StartTimer()
				}
				m.Apply(logs[next])
				next++
			}
			b.ReportMetric(float64(b.N*commands)/b.Elapsed().Seconds(), "commands/s")
		})
	}
}

// BenchmarkManyWriters applies what a busy cluster at the newest feature level commits: entries of 256 writes,
// each of 128 bytes to a random one of 10,000 keys.
func BenchmarkManyWriters(b *testing.B) {
	const commands = 256
	m, random := New(nil), rand.New(rand.NewPCG(1, 2))
	session, sequence := opened(b, m, 1), uint64(0)
	applied(b, m, commandLog(2, protocol.EncodeRaise(protocol.KnownLevel)))
	keys, value := make([]string, benchmarkItems), bytes.Repeat([]byte("v"), 128)
	for i := range keys {
		keys[i] = fmt.Sprint("key-", i)
	}
	var body []byte
	encoded := make([][]byte, commands)
	b.ReportAllocs()
	for index := uint64(3); b.Loop(); index++ {
		b.StopTimer()
		floor := sequence + 1
		for i := range encoded {
			sequence++
			strconv.AppendUint(value[:0], sequence, 10)
			set := protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"bench", keys[random.IntN(len(keys))]}, Value: tree.StringValue(string(value))}
			body = protocol.AppendBody(body[:0], protocol.Transaction{Operations: []protocol.Operation{set}})
			encoded[i] = protocol.AppendAuthoredCommand(encoded[i][:0], protocol.KindApply, protocol.Header{Session: session, Sequence: sequence, Floor: floor}, "node", body)
		}
		log := &raft.Log{Index: index, Term: 1, Type: raft.LogCommand, Data: protocol.EncodeEntryAt(int64(index), encoded)}
		b.StartTimer()
		applied(b, m, log)
	}
	b.ReportMetric(float64(b.N*commands)/b.Elapsed().Seconds(), "commands/s")
}

// BenchmarkScatteredWrites applies entries of 256 writes to random children of one item. The tree is
// larger than the processor's cache.
func BenchmarkScatteredWrites(b *testing.B) {
	const items, commands = 300_000, 256
	for name, keys := range map[string]int{"update": items, "insert": 1 << 30} {
		b.Run(name, func(b *testing.B) {
			m, random, value := New(nil), rand.New(rand.NewPCG(1, 2)), strings.Repeat("x", 120)
			session, sequence := opened(b, m, 1), uint64(0)
			entry := func(key func() int) *raft.Log {
				encoded, floor := make([][]byte, commands), sequence+1
				for i := range encoded {
					sequence++
					path := tree.Path{"items", fmt.Sprintf("k%x", uint32(key())*2654435761)}
					set := protocol.Operation{Kind: protocol.OpSet, Path: path, Value: tree.StringValue(fmt.Sprint(sequence, value))}
					encoded[i] = applyCommand(protocol.Header{Session: session, Sequence: sequence, Floor: floor}, nil, []protocol.Operation{set})
				}
				return commandLog(sequence, encoded...)
			}
			for sequence < items {
				applied(b, m, entry(func() int { return int(sequence) }))
			}
			for b.Loop() {
				b.StopTimer()
				log := entry(func() int { return 1 + random.IntN(keys) })
				b.StartTimer()
				m.Apply(log)
			}
			b.ReportMetric(float64(b.N*commands)/b.Elapsed().Seconds(), "commands/s")
		})
	}
}

// BenchmarkInsertUnderQuotas inserts into a tree of a million items: without quotas, with 1,000
// unrelated quotas, under a quota with headroom, under an exceeded quota that rejects every write,
// and under a nearly full quota with 1,000 unrelated ones.
func BenchmarkInsertUnderQuotas(b *testing.B) {
	const items, commands = 1_000_000, 64
	m, session := grown(b, items)
	raised(b, m)
	million := persist(b, m)
	quota := func(items uint64, keys ...string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpQuota, Path: keys, Value: Quota{Items: items}.Value()}
	}
	beside := make([]protocol.Operation, 1000)
	for i := range beside {
		beside[i] = quota(1, fmt.Sprintf("other%d", i))
	}
	nearly := protocol.Operation{Kind: protocol.OpQuota, Value: Quota{Children: items/100 + 1}.Value()}
	for _, test := range []struct {
		name   string
		quotas []protocol.Operation
	}{
		{"none", nil},
		{"beside", beside},
		{"room", []protocol.Operation{quota(1 << 30)}},
		{"exceeded", []protocol.Operation{quota(1)}},
		{"near", append(beside, nearly)},
	} {
		b.Run(test.name, func(b *testing.B) {
			var logs []*raft.Log
			sequence := uint64(items)
			for entry := range uint64(1000) {
				encoded := make([][]byte, commands)
				for i := range encoded {
					sequence++
					path := tree.Path{fmt.Sprintf("group%d", sequence*7919%(items/100)), fmt.Sprint(sequence)}
					encoded[i] = applyCommand(protocol.Header{Session: session, Sequence: sequence, Floor: sequence}, nil, []protocol.Operation{{Kind: protocol.OpInsert, Path: path, Value: tree.IntValue(1)}})
				}
				logs = append(logs, commandLog(items+entry, encoded...))
			}
			b.ReportAllocs()
			var m *Machine
			for next := len(logs); b.Loop(); next++ {
				if next == len(logs) {
					b.StopTimer()
					m, next = restored(b, million), 0
					applied(b, m, commandLog(items, applyCommand(protocol.Header{Session: session, Sequence: items, Floor: items}, nil, test.quotas)))
					b.StartTimer()
				}
				m.Apply(logs[next])
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*commands), "ns/insert")
		})
	}
}

func BenchmarkEntry(b *testing.B) {
	logs := benchmarkEntries(1<<20, 1, 1024)
	commands, err := protocol.DecodeEntry(logs[0].Data)
	if err != nil {
		b.Fatal(err)
	}
	b.Run("encode 1024 commands", func(b *testing.B) {
		b.SetBytes(int64(len(logs[0].Data)))
		b.ReportAllocs()
		for b.Loop() {
			protocol.EncodeEntry(commands)
		}
	})
	b.Run("decode 1024 commands", func(b *testing.B) {
		b.SetBytes(int64(len(logs[0].Data)))
		b.ReportAllocs()
		for b.Loop() {
			if _, err := protocol.DecodeEntry(logs[0].Data); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkSnapshot(b *testing.B) {
	for _, items := range []int{100, 1_000, 10_000, 100_000, 1_000_000} {
		m, _ := grown(b, items)
		data := persist(b, m)
		b.Run(fmt.Sprintf("take %d items", items), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := m.Snapshot(); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprintf("persist %d items", items), func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			b.ReportAllocs()
			for b.Loop() {
				mustWrite(b, m, io.Discard)
			}
		})
		b.Run(fmt.Sprintf("restore %d items", items), func(b *testing.B) {
			b.SetBytes(int64(len(data)))
			b.ReportAllocs()
			for b.Loop() {
				verified, err := VerifySnapshot(bytes.NewReader(data), new(sync.WaitGroup)) // as a node does
				if err == nil {
					err = New(nil).Take(verified)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.N*items)/b.Elapsed().Seconds(), "items/s")
		})
	}
}

func mustWrite(b *testing.B, m *Machine, w io.Writer) {
	b.Helper()
	taken, err := m.Snapshot()
	if err != nil {
		b.Fatal(err)
	}
	if err := taken.(*snapshot).write(w); err != nil {
		b.Fatal(err)
	}
}
