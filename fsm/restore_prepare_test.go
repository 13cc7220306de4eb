package fsm

import (
	"bytes"
	"context"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A replica that prepares a restore must arrive at the same state as one that does not, whatever happens
// between the preparation and the restore.
func TestPreparationDoesNotChangeTheResult(t *testing.T) {
	backupOf := func(seed uint64) []byte {
		other := New(nil)
		other.ApplyBatch(planLogs(t, randomPlan(seed, 300), everything))
		return encodeBackup(t, Backup{Tree: other.State().Tree, Lives: other.State().Lasting()})
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		prepare func(*Preparation)
		// replace stages another backup under the same ID after the preparation.
		replace, decodes bool
	}{
		"run": {prepare: func(p *Preparation) {
			p.Run(t.Context())
			if bytes, all := p.Decoded(); bytes == 0 || !all {
				t.Errorf("after Run, Decoded returns %d and %v", bytes, all)
			}
		}, decodes: true},
		"canceled":  {prepare: func(p *Preparation) { p.Run(canceled) }},
		"discarded": {prepare: func(p *Preparation) { p.Run(t.Context()); p.Discard() }},
		"replaced":  {prepare: func(p *Preparation) { p.Run(t.Context()) }, decodes: true, replace: true},
	} {
		for seed := range uint64(6) {
			var snapshots [2]bytes.Buffer
			for i := range snapshots {
				m := New(nil)
				m.ApplyBatch(planLogs(t, randomPlan(seed, 300), everything))
				header := protocol.Header{Session: applied(t, m, commandLog(m.State().Index+1, openCommand(), protocol.EncodeRaise(protocol.KnownLevel)))[0].Detail, Floor: 1}
				submit := func(kind protocol.Kind) func([]byte, error) {
					return func(body []byte, err error) {
						header.Sequence++
						if answer := applied(t, m, commandLog(m.State().Index+1, protocol.AppendCommand(nil, kind, header, body)))[0]; err != nil || answer.Code != protocol.CodeOK {
							t.Fatalf("%s, seed %d: %v: %v, %+v", name, seed, kind, err, answer)
						}
					}
				}
				parts, point := protocol.Parts{Restore: 7, Count: 1}, protocol.RestorePoint{Floor: 1 << 20, Foreign: seed%2 == 0}
				submit(protocol.KindStage)(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: backupOf(seed + seed%3)}))
				submit(protocol.KindPrepareRestore)(protocol.EncodeRestoreAt(parts, point, nil))
				p := m.State().Preparation
				if i == 0 {
					c.prepare(p)
					if (p.mu.result.restore != nil) != c.decodes {
						t.Fatalf("%s, seed %d: the preparation has the result %v", name, seed, p.mu.result.restore)
					}
				}
				submit(protocol.KindApply)(protocol.EncodeBody(protocol.Transaction{Operations: []protocol.Operation{
					write(protocol.OpSet, word(1), "late", "item"), write(protocol.OpSet, word(2), "late", "lock"), write(protocol.OpExpire, tree.IntValue(5000)),
				}}))
				if c.replace {
					submit(protocol.KindStage)(protocol.EncodePart(protocol.Part{Restore: 7, Bytes: backupOf(seed + 100)}))
					if i == 1 {
						p.Run(t.Context())
						if p.mu.result.restore != nil {
							t.Fatalf("seed %d: an obsolete preparation has done its work", seed)
						}
					}
				}
				submit(protocol.KindRestoreAt)(protocol.EncodeRestoreAt(parts, point, nil))
				if m.State().Preparation != nil || p.Active() {
					t.Fatalf("%s, seed %d: the restore has not used up the preparation", name, seed)
				}
				if err := m.Dump(&snapshots[i]); err != nil {
					t.Fatal(err)
				}
			}
			if !bytes.Equal(snapshots[0].Bytes(), snapshots[1].Bytes()) {
				t.Errorf("%s, seed %d: the snapshots differ", name, seed)
			}
		}
	}
}
