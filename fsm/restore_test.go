package fsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func mustHave(t *testing.T, m *Machine, want string) {
	t.Helper()
	if got := m.State().Tree.Root().Value(); !got.Equal(parseValue(t, want)) {
		t.Errorf("the tree is %v, want %s", got, want)
	}
}

// A restore removes the backup's ephemeral items and runs their on-leave operations. Everything
// else is restored unchanged.
func TestRestoreRecreatesItemsAndLifetimes(t *testing.T) {
	m, b := New(nil), smallBackup(t)
	if answer := restoreInto(t, m, b); answer.Code != protocol.CodeOK || answer.Revision != m.State().Tree.Revision() || answer.Revision <= b.Tree.Revision() {
		t.Errorf("answered %+v, revision %d restored as %d", answer, b.Tree.Revision(), m.State().Tree.Revision())
	}
	mustHave(t, m, `{"a":1,"b":[2],"bytes":{"_":"$bytes","base64":"AAE="},"c":{"d":{}},"users":{"list":[1,2.5,"x",null]}}`)
	if left, ok := m.State().Lease(tree.Path{"a"}); !ok || left != 5000 {
		t.Errorf("the lease has %d ms left", left)
	}
	index := m.State().Index
	applied(t, m, commandLog(index+1, protocol.EncodeTick(1), protocol.EncodeTick(1), protocol.EncodeTick(6000)))
	mustHave(t, m, `{"bytes":{"_":"$bytes","base64":"AAE="},"c":{"d":{}},"users":{"list":[1,2.5,"x",null]}}`)
	session := opened(t, m, index+2)
	applied(t, m, commandLog(index+3, applyCommand(protocol.Header{Session: session, Sequence: 1, Floor: 1}, nil, []protocol.Operation{{Kind: protocol.OpRemove, Path: tree.Path{"c"}}})))
	mustHave(t, m, `{"bytes":{"_":"$bytes","base64":"AAE="},"left":true}`)
}

func TestRestoreMergesQuotas(t *testing.T) {
	withQuotas := func(items uint64, keys ...string) *Machine {
		m := raised(t, New(nil))
		var quotas []protocol.Operation
		for _, key := range keys {
			quotas = append(quotas, protocol.Operation{Kind: protocol.OpQuota, Path: tree.Path{key}, Value: Quota{Items: items}.Value()})
		}
		applied(t, m, commandLog(3, applyCommand(protocol.Header{Session: opened(t, m, 2), Sequence: 1, Floor: 1}, nil, quotas)))
		return m
	}
	saved, m := withQuotas(1, "a", "b").State(), withQuotas(2, "b", "c")
	restoreInto(t, m, Backup{Tree: saved.Tree, Lives: saved.Lasting()})
	want := []protocol.PathQuota{{Path: tree.Path{"a"}, Wildcards: 0, Items: 1}, {Path: tree.Path{"b"}, Wildcards: 0, Items: 1}, {Path: tree.Path{"c"}, Wildcards: 0, Items: 2}}
	if got := m.State().Quotas(); !reflect.DeepEqual(got, want) {
		t.Errorf("the quotas are %v, want %v", got, want)
	}
}

// A backup of a restored state equals the original backup except for revisions. The test uses no
// ephemeral items or on-leave operations.
func TestBackupOfARestoredStateHasTheSameContent(t *testing.T) {
	for seed := range uint64(tier.Pick(10, 50)) {
		m, again := New(nil), New(nil)
		m.ApplyBatch(planLogs(t, randomPlan(seed, 2000), everything))
		items := m.State().Tree
		lifetimeOps := slices.DeleteFunc(m.State().Lasting(), func(o protocol.Operation) bool { return o.Kind == protocol.OpDelete || o.Kind == protocol.OpOnLeave })
		restoreInto(t, again, Backup{Tree: items, Lives: lifetimeOps})
		got := again.State()
		if !got.Tree.Root().Value().Equal(items.Root().Value()) {
			t.Fatalf("seed %d: restored %v, want %v", seed, got.Tree.Root().Value(), items.Root().Value())
		}
		if !bytes.Equal(protocol.AppendOperations(nil, got.Lasting()), protocol.AppendOperations(nil, lifetimeOps)) {
			t.Fatalf("seed %d: the lifetimes are %+v, want %+v", seed, got.Lasting(), lifetimeOps)
		}
	}
}

func TestRestoreWithAFailedConditionChangesNothing(t *testing.T) {
	m := smallMachine(t)
	before := m.State()
	session := openedAtRestoreLevel(t, m, 4)
	commands := restoreCommands(t, session, encodeBackup(t, smallBackup(t)), []protocol.Condition{{Kind: protocol.CondUnmodified, Revision: before.Tree.Revision() - 1}})
	answers := applied(t, m, commandLog(5, commands...))
	if last := answers[len(answers)-1]; last.Code != protocol.CodeConflict || last.At != 1 || last.Detail != before.Tree.Revision() {
		t.Errorf("answered %+v", last)
	}
	if m.State().Tree != before.Tree {
		t.Error("the tree has changed")
	}
	mustHaveNothingStaged(t, m)
}

func mustHaveNothingStaged(t *testing.T, m *Machine) {
	t.Helper()
	if _, exists := m.State().Lives.Get(atStaged); exists {
		t.Error("parts of a backup are still there")
	}
}

// A new restore replaces an unfinished one.
func TestRestoreReplacesAnUnfinishedOne(t *testing.T) {
	m := New(nil)
	first := restoreCommands(t, openedAtRestoreLevel(t, m, 1), encodeBackup(t, Backup{Tree: tree.New()}), nil)
	second := restoreCommands(t, opened(t, m, 2), encodeBackup(t, smallBackup(t)), nil)
	applied(t, m, commandLog(3, first[:3]...))
	applied(t, m, commandLog(4, second[:2]...))
	for i, answer := range applied(t, m, commandLog(5, first[3:]...)) {
		if answer.Code != protocol.CodeNotFound {
			t.Errorf("command %d of the first one is answered with %+v", i+3, answer)
		}
	}
	answers := applied(t, m, commandLog(6, second[2:]...))
	if last := answers[len(answers)-1]; last.Code != protocol.CodeOK || m.State().Tree.Len() == 0 {
		t.Errorf("the second one is answered with %+v", last)
	}
	mustHaveNothingStaged(t, m)
}

func TestUnfinishedRestoreExpires(t *testing.T) {
	m := New(nil)
	commands := restoreCommands(t, openedAtRestoreLevel(t, m, 1), encodeBackup(t, smallBackup(t)), nil)
	applied(t, m, commandLog(2, commands[0], protocol.EncodeTick(stagingTTL-1), commands[1], protocol.EncodeTick(stagingTTL-1)))
	if _, exists := m.State().Lives.Get(atStaged); !exists {
		t.Error("it is dropped too early")
	}
	applied(t, m, commandLog(3, protocol.EncodeTick(1)))
	mustHaveNothingStaged(t, m)
}

// Every replica rejects a corrupt backup in the same way, and none stops.
func TestRestoreOfACorruptBackupIsRejected(t *testing.T) {
	m := smallMachine(t)
	before := m.State().Tree
	data := encodeBackup(t, smallBackup(t))
	data[len(data)/2] ^= 1
	answers := applied(t, m, commandLog(5, restoreCommands(t, openedAtRestoreLevel(t, m, 4), data, nil)...))
	if last := answers[len(answers)-1]; last.Code != protocol.CodeInvalid || m.State().Tree != before {
		t.Errorf("answered %+v", last)
	}
}

// A tree that was corrupted in memory is written with valid checksums.
func TestRestoreWithADigestMismatchIsRejected(t *testing.T) {
	m, backup := smallMachine(t), smallBackup(t)
	before, digest, data := m.State().Tree, backup.Tree.Digest(), encodeBackup(t, backup)
	end := bytes.Index(data, digest[:]) + len(digest)
	data[end-1] ^= 1
	const trailer = 4 + 8 + 8 + len(digest) // see tree/codec.go
	binary.BigEndian.PutUint32(data[end:], crc32.Checksum(data[end-trailer:end], protocol.Castagnoli))
	if _, err := DecodeBackup(bytes.NewReader(data)); err == nil || !strings.Contains(err.Error(), "digest") {
		t.Fatalf("read with %v", err)
	}
	answers := applied(t, m, commandLog(5, restoreCommands(t, openedAtRestoreLevel(t, m, 4), data, nil)...))
	if last := answers[len(answers)-1]; last.Code != protocol.CodeInvalid || m.State().Tree != before {
		t.Errorf("answered %+v", last)
	}
}

// Replicas apply a restore in different batches, and some from a snapshot that holds half of the
// staged parts.
func TestRestoreIsDeterministic(t *testing.T) {
	for seed := range uint64(10) {
		other := New(nil)
		other.ApplyBatch(planLogs(t, randomPlan(seed+100, 1500), everything))
		state := other.State()
		data := encodeBackup(t, Backup{Tree: state.Tree, Lives: state.Lasting()})

		logs := planLogs(t, randomPlan(seed, 1500), everything)
		index := uint64(len(logs) + 1)
		logs = append(logs, commandLog(index, openCommand(), protocol.EncodeRaise(1)))
		session := replay(t, New(nil), logs, 0).responses[index-1].(Applied).Answers[0].Detail
		for i, command := range restoreCommands(t, session, data, nil) {
			logs = append(logs, commandLog(index+uint64(i)+1, command, protocol.EncodeTick(40)))
		}
		after := uint64(len(logs))
		logs = append(logs, commandLog(after+1, protocol.EncodeTick(300)), commandLog(after+2, protocol.EncodeTick(300)))
		mustReplayIdentically(t, logs, int(index), fmt.Sprint("seed ", seed))
	}
}

func mustReplayIdentically(t *testing.T, logs []*raft.Log, from int, what string) {
	t.Helper()
	want := replay(t, New(nil), logs, 0)
	for _, size := range []int{1, 2, 7} {
		replay(t, New(nil), logs, size).mustEqual(t, want, what)
	}
	for prefix := from; prefix <= len(logs); prefix++ {
		throughSnapshot(t, logs, prefix).mustEqual(t, want, what)
	}
}
