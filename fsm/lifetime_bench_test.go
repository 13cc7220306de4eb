package fsm

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// entry returns the next log entry, with one command for each list of operations.
func (d *driver) entry(writes ...[]protocol.Operation) *raft.Log {
	d.index++
	return commandLog(d.index, series(len(writes), func(i int) []byte { return d.encode(protocol.Transaction{Operations: writes[i]}) })...)
}

func (d *driver) tickEntry(elapsed uint64) *raft.Log {
	d.index++
	return commandLog(d.index, protocol.EncodeTick(elapsed))
}

func scatteredKey(i int) string { return fmt.Sprintf("key-%08x", uint32(i)*2654435761) }

// BenchmarkLifetimes applies the writes of sessions, queues and locks in entries of 32, with a tick after
// about 1,000. An iteration is one item, task or lock.
func BenchmarkLifetimes(b *testing.B) {
	const batch = 32
	puts := func(keys int, more ...protocol.Operation) func(*driver, int) []*raft.Log {
		return func(d *driver, first int) []*raft.Log {
			return []*raft.Log{d.entry(series(batch, func(i int) []protocol.Operation {
				value := tree.StringValue(fmt.Sprintf("%0128d", first+i))
				return append([]protocol.Operation{write(protocol.OpPut, value, "sessions", scatteredKey((first+i)%keys))}, more...)
			})...)}
		}
	}
	queue := func(d *driver, first int) []*raft.Log {
		at := tree.Path{"queues", "mail"}
		declare := protocol.Declare{Path: at, Kind: "queue", Class: protocol.ClassProgress}.Operation()
		task := tree.ObjectValue(map[string]tree.Value{"value": word(first), "deliveries": tree.IntValue(0)})
		put, claim, acks := []protocol.Operation{declare, write(protocol.OpSet, task, at.Child("tasks", "last")...)}, []protocol.Operation{declare}, [][]protocol.Operation{}
		for i := range batch {
			key := protocol.CreatedKey(uint64(first+i), 0)
			stored, taken := at.Child("tasks", key), at.Child("taken", key)
			put = append(put, write(protocol.OpInsert, task, stored...))
			claim = append(claim, write(protocol.OpInsert, tree.BoolValue(true), taken...), day(taken...), write(protocol.OpSet, tree.IntValue(1), stored.Child("deliveries")...))
			acks = append(acks, []protocol.Operation{{Kind: protocol.OpRemove, Path: taken}, {Kind: protocol.OpRemove, Path: stored}, declare})
		}
		return []*raft.Log{d.entry(put), d.entry(append(claim, protocol.Operation{Kind: protocol.OpDeleteWhenEmpty, Path: at.Child("taken")})), d.entry(acks...)}
	}
	lock := func(d *driver, first int) (logs []*raft.Log) {
		at := tree.Path{"locks", "report"}
		declare := protocol.Declare{Path: at, Kind: "mutex", Class: protocol.ClassLive}.Operation()
		for i := range batch {
			entry := at.Child(scatteredKey(first + i))
			logs = append(logs, d.entry([]protocol.Operation{write(protocol.OpInsert, word(i), entry...), day(entry...), {Kind: protocol.OpDeleteWhenEmpty, Path: at}, declare}),
				d.entry([]protocol.Operation{{Kind: protocol.OpRemove, Path: entry}}))
		}
		return logs
	}
	records := func(d *driver, first int) []*raft.Log {
		return []*raft.Log{d.entry(series(batch, func(i int) []protocol.Operation {
			fields := map[string]tree.Value{}
			for n := range 8 {
				fields[fmt.Sprint("field", n)] = word(first + n)
			}
			return []protocol.Operation{write(protocol.OpPut, tree.ObjectValue(fields), "users", scatteredKey((first+i)%10_000))}
		})...)}
	}
	for _, c := range []struct {
		name string
		next func(d *driver, first int) []*raft.Log
	}{
		{"overwrite", puts(10_000)}, {"overwrite with TTL", puts(10_000, day())},
		{"create", puts(1 << 30)}, {"create with TTL", puts(1<<30, day())},
		{"record", records}, {"task", queue}, {"lock", lock},
	} {
		b.Run(c.name, func(b *testing.B) {
			d := newDriver(b, protocol.KnownLevel)
			var logs []*raft.Log
			for first := 0; first < b.N; first += batch {
				logs = append(logs, c.next(d, first)...)
				if first%1024 == 0 {
					logs = append(logs, d.tickEntry(50))
				}
			}
			b.ReportAllocs()
			b.ResetTimer()
			for _, log := range logs {
				if answer := d.Apply(log).(Applied).Answers[0]; answer.Code != protocol.CodeOK {
					b.Fatal(answer.Code.Err())
				}
			}
		})
	}
}

// BenchmarkRecreateLeasedItems removes 100,000 leased items with one write and creates them again. It reports
// the longest entry of each kind, which is how long another write can wait.
func BenchmarkRecreateLeasedItems(b *testing.B) {
	d, longest := newDriver(b, protocol.KnownLevel), map[string]time.Duration{}
	d.DeferTemporary()
	apply := func(kind string, log *raft.Log) {
		start := time.Now()
		d.Apply(log)
		longest[kind] = max(longest[kind], time.Since(start))
	}
	create := func() {
		for first := 0; first < 100_000; first += 100 {
			apply("create", d.entry(series(100, func(i int) []protocol.Operation {
				return []protocol.Operation{write(protocol.OpPut, text(128), "sessions", scatteredKey(first+i)), day()}
			})...))
			if d.State().TickBacklog() {
				apply("tick", d.tickEntry(3))
			}
		}
	}
	create()
	clear(longest)
	for b.Loop() {
		apply("remove", d.entry([]protocol.Operation{deletion("sessions")}))
		create()
	}
	for kind, took := range longest {
		b.ReportMetric(took.Seconds()*1000, "ms/"+kind)
	}
}
