package fsm

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// trail returns the records as text, oldest first.
func (r *replica) trail() (lines []string) {
	for record := range r.State().AuditTrail(0, math.MaxUint64) {
		lines = append(lines, fmt.Sprint(record.Action.Name, " ", record.Action.Arguments))
	}
	slices.Reverse(lines)
	return lines
}

func (r *replica) audited(a protocol.Action, key *protocol.Key, t protocol.Transaction) protocol.Answer {
	sequence := r.State().Index
	body, err := protocol.EncodeBody(t)
	if err == nil && key != nil {
		body, err = protocol.AppendKey(body, *key)
	}
	body, _ = protocol.AppendActions(body, a)
	if err != nil {
		r.t.Fatal(err)
	}
	return r.run(protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: r.session, Sequence: sequence, Floor: sequence}, body))
}

func TestAuditRecordsEachAppliedActionOnce(t *testing.T) {
	r, write := newReplica(t, protocol.AuditLevel), protocol.Transaction{Operations: []protocol.Operation{increment}}
	quota := protocol.Operation{Kind: protocol.OpQuota, Path: tree.Path{"a", "b.c"}, Value: Quota{Items: 5}.Value()}
	never := []protocol.Condition{{Kind: protocol.CondMissing}}
	r.write(nil, quota, protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"missing"}})
	r.audited(protocol.NewAction(1, "rejected", nil), nil, protocol.Transaction{Conditions: never, Operations: write.Operations})
	r.audited(protocol.NewAction(1, "idle", nil), nil, protocol.Transaction{Conditions: never, Operations: []protocol.Operation{quota}, HasElse: true})
	for i := range uint64(2) {
		r.write(testKey(0, 1), quota)
		r.audited(protocol.NewAction(1, "same-id", nil), nil, write)
		r.audited(protocol.NewAction(2+i, "same-key", nil), testKey(0, 2), write)
		r.run(protocol.EncodeAction(protocol.KindAudit, "", protocol.NewAction(9, "reported", nil)))
		r.reopen()
	}
	r.write(nil, protocol.Operation{Kind: protocol.OpSettings, Value: Settings{CommandBytes: 30}.Value()})
	r.audited(protocol.NewAction(0, "longer-than-the-limit-of-a-command", nil), nil, write)
	want := []string{`quota.set map[items:5 path:a."b.c"]`, "same-id map[]", "same-key map[]", "reported map[]",
		"settings.set map[command_bytes:30]", "longer-than-the-limit-of-a-command map[]"}
	if got := r.trail(); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	r.write(nil, slices.Repeat([]protocol.Operation{quota}, 100)...)
	if got := r.trail(); len(got) != len(want)+64 || !strings.Contains(got[len(got)-1], "omitted:36") {
		t.Errorf("after 100 quotas: %q", got)
	}

	r = newReplica(t, protocol.AuditLevel-1)
	r.write(nil, quota)
	if answer := r.audited(protocol.NewAction(1, "early", nil), nil, write); answer.Code != protocol.CodeInvalid || r.trail() != nil {
		t.Errorf("below the level: %v, %q", answer, r.trail())
	}
}

func TestAuditRecordsOnlyAnAnnouncedChangeThatHappens(t *testing.T) {
	configuration := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1", Suffrage: raft.Nonvoter}}})
	for _, c := range []struct {
		action, member string
		laterTerms     uint64
		want           int
	}{
		{protocol.ActionMemberAdd, "b", 0, 1}, {protocol.ActionMemberAdd, "b", 1, 0}, {protocol.ActionMemberAdd, "c", 0, 0}, {protocol.ActionMemberMove, "a", 0, 0},
		{protocol.ActionMemberPromote, "a", 0, 1}, {protocol.ActionMemberPromote, "b", 0, 0}, {protocol.ActionMemberDemote, "b", 0, 1}, {protocol.ActionMemberDemote, "a", 0, 0},
		{protocol.ActionMemberRemove, "c", 0, 1}, {protocol.ActionMemberRemove, "b", 0, 0},
	} {
		r := newReplica(t, protocol.AuditLevel)
		r.run(protocol.EncodeAction(protocol.KindAnnounce, "", protocol.NewAction(0, c.action, map[string]string{"member": c.member, "address": "b:1"})))
		r.reopen()
		for range 2 {
			r.Apply(&raft.Log{Index: r.State().Index + 1, Term: r.State().Term + c.laterTerms, Type: raft.LogConfiguration, Data: configuration})
		}
		if len(r.trail()) != c.want {
			t.Errorf("%v: got %q", c, r.trail())
		}
	}
}

func TestAuditFloodDisplacesOnlyItself(t *testing.T) {
	s := newStamper(t)
	s.apply(1, protocol.EncodeRaise(protocol.AuditLevel))
	add := func(author, action string, n int) {
		s.apply(1, slices.Repeat([][]byte{protocol.EncodeAction(protocol.KindAudit, author, protocol.NewAction(0, action, nil))}, n)...)
	}
	count := func() map[string]int {
		counts := map[string]int{}
		for r := range s.m.State().AuditTrail(0, math.MaxUint64) {
			counts[r.Author+" "+r.Action.Name]++
		}
		return counts
	}
	add("admin", protocol.ActionSettings, 600)
	add("anna", "lock.break", 2)
	add("busy", "lock.break", 1)
	add("busy", "history.revert", MaxAuditRecords+50)
	want := map[string]int{"admin settings.set": 600, "anna lock.break": 2, "busy lock.break": 1, "busy history.revert": MaxAuditRecords - 3}
	if got := count(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for i := range MaxAuditRecords + 5 {
		add(fmt.Sprint(i), "x", 1)
	}
	got, items := count(), auditItem(s.m.State().Settings, dataClass).Count()
	if len(got) != MaxAuditRecords+1 || got["4 x"] != 0 || got["5 x"] != 1 || items != 3*MaxAuditRecords {
		t.Errorf("with many authors: %d groups in %d items", len(got), items)
	}
}

func TestAuditEncodingIsFixed(t *testing.T) {
	a := protocol.NewAction(7, "x", map[string]string{"k": "v", "a": ""})
	carried, _ := protocol.AppendActions(nil, a)
	got := fmt.Sprintf("%x %x %x", protocol.EncodeAction(protocol.KindAudit, "", a), carried, appendAuditRecord(nil, AuditRecord{1, 2, 3, "z", a}))
	if want := "100100000007017802016100016b0176 6107017802016100016b0176 0203017a07017802016100016b0176"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
