package fsm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// token returns a key like those of crypto/rand.Text.
func token(i int) string {
	return strings.Map(func(digit rune) rune { return digit - '0' + 'A' }, fmt.Sprintf("%026d", i))
}

// leasedInsert returns the operations that insert an item with a TTL.
func leasedInsert(value tree.Value, path ...string) []protocol.Operation {
	return []protocol.Operation{{Kind: protocol.OpInsert, Path: path, Value: value}, {Kind: protocol.OpExpire, Path: path, Value: tree.IntValue(1000)}}
}

// The shapes are frozen: earlier releases send them, and quotas apply the rule.
func TestOnlyTheWritesOfRecipesCoordinate(t *testing.T) {
	one, key, task := tree.IntValue(1), token(7), protocol.CreatedKey(9, 0)
	op := func(kind protocol.OperationKind, value tree.Value, path ...string) []protocol.Operation {
		return []protocol.Operation{{Kind: kind, Path: path, Value: value}}
	}
	when := func(kind protocol.ConditionKind, value tree.Value, path ...string) []protocol.Condition {
		return []protocol.Condition{{Kind: kind, Path: path, Value: value}}
	}
	lock := func() []protocol.Operation { return leasedInsert(one, "lock", key) }
	member := tree.ObjectValue(map[string]tree.Value{"owner": tree.StringValue(key), "data": one})
	owned, undelivered := when(protocol.CondEquals, tree.StringValue(key), "m", "host", "owner"), when(protocol.CondEquals, one, "q", "tasks", task, "deliveries")
	move := append(op(protocol.OpInsert, member, "dead", task), op(protocol.OpRemove, one, "q", "tasks", task)...)
	claim := func(value tree.Value, keeper ...string) []protocol.Operation {
		return append(op(protocol.OpInsert, value, "p", "owners", "7"), protocol.Operation{Kind: protocol.OpKeepWhile, Path: tree.Path{"p", "owners", "7"}, Keeper: keeper})
	}
	large := tree.StringValue(strings.Repeat("x", maxEntryBytes+1))
	for name, c := range map[string]struct {
		conditions []protocol.Condition
		operations []protocol.Operation
		want       bool
	}{
		"lock":                      {nil, lock(), true},
		"lock of the written item":  {nil, append(op(protocol.OpInsert, one, "lock", key), op(protocol.OpExpire, one)...), true},
		"lock with cleanup":         {nil, append(lock(), op(protocol.OpDeleteWhenEmpty, one, "lock")...), true},
		"lock of an HTTP client":    {nil, append(leasedInsert(tree.BoolValue(true), "lock", "K7Q2"), op(protocol.OpDeleteWhenEmpty, one, "lock")...), true},
		"flag with a TTL":           {nil, leasedInsert(tree.BoolValue(true), "seen", "K7Q2"), false},
		"data with cleanup":         {nil, append(leasedInsert(one, "cache", "K7Q2"), op(protocol.OpDeleteWhenEmpty, one, "cache")...), false},
		"semaphore":                 {nil, append(lock(), op(protocol.OpInsert, one, "limit")...), true},
		"member":                    {nil, leasedInsert(member, "m", "host"), true},
		"refresh of a member":       {owned, op(protocol.OpReplace, one, "m", "host", "data"), true},
		"claim":                     {undelivered, append(leasedInsert(one, "q", "taken", task), op(protocol.OpAdd, one, "q", "tasks", task, "deliveries")...), true},
		"dead letter":               {undelivered, move, true},
		"cursor":                    {when(protocol.CondHeld, one, "r", "line", key), op(protocol.OpSet, one, "r", "cursor"), true},
		"partition":                 {nil, claim(tree.StringValue("a"), "p", "instances", "a"), true},
		"dependent of another item": {nil, claim(tree.StringValue("a"), "p", "instances", "b"), false},
		"dependent with data":       {nil, claim(member, "p", "instances", ""), false},
		"start of a firing":         {when(protocol.CondMissing, one, "s", "running"), append(leasedInsert(member, "s", "running"), op(protocol.OpPut, member, "s", "status")...), true},
		"end of a firing":           {when(protocol.CondHeld, one, "s", "running"), op(protocol.OpPut, member, "s", "status"), true},
		"fenced status":             {when(protocol.CondHeld, one, "lock", key), op(protocol.OpPut, member, "s", "status"), false},
		"large status":              {when(protocol.CondHeld, one, "s", "running"), op(protocol.OpPut, large, "s", "status"), false},
		"IDs":                       {when(protocol.CondMissing, one, key), op(protocol.OpAdd, one, "ids"), true},
		"registration of a cursor":  {nil, op(protocol.OpHoldHistory, one, "r", "cursor"), true},
		"quota":                     {nil, op(protocol.OpQuota, one, "q"), true},
		"quota with a write":        {nil, append(op(protocol.OpQuota, one, "q"), op(protocol.OpSet, one, "q", "n")...), false},
		"item with a TTL":           {nil, leasedInsert(one, "cache", "key"), false},
		"ULID with a TTL":           {nil, leasedInsert(one, "cache", "01ARZ3NDEKTSV4RRFFQ69G5FAV"), false},
		"token that is set":         {nil, append(op(protocol.OpSet, one, "cache", key), op(protocol.OpExpire, one)...), false},
		"token without a TTL":       {nil, op(protocol.OpInsert, one, "cache", key), false},
		"token at the root":         {nil, leasedInsert(one, key), false},
		"TTL of another item":       {nil, append(op(protocol.OpInsert, one, "lock", key), op(protocol.OpExpire, one, "other")...), false},
		"large entry":               {nil, leasedInsert(large, "lock", key), false},
		"entry of many items":       {nil, leasedInsert(tree.ArrayValue(make([]tree.Value, maxEntryItems)...), "lock", key), false},
		"large data of a member":    {owned, op(protocol.OpReplace, large, "m", "host", "data"), false},
		"lock with data":            {nil, append(lock(), op(protocol.OpSet, member, "data")...), false},
		"lock with on-leave":        {nil, append(lock(), op(protocol.OpOnLeave, one)...), false},
		"lock with two integers":    {nil, append(append(lock(), op(protocol.OpSet, one, "a")...), op(protocol.OpSet, one, "b")...), false},
		"entries in two containers": {nil, append(lock(), leasedInsert(one, "other", key)...), false},
		"fenced write":              {when(protocol.CondHeld, one, "lock", key), op(protocol.OpSet, one, "report"), false},
		"move":                      {nil, move, false},
		"counter":                   {nil, op(protocol.OpAdd, one, "views"), false},
		"task":                      {nil, op(protocol.OpCreate, member, "q", "tasks"), false},
		"nothing":                   {nil, nil, false},
	} {
		if _, got := coordinationByShape((protocol.Transaction{Conditions: c.conditions, Operations: c.operations})); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
	if _, got := coordinationByShape((protocol.Transaction{Operations: lock(), Else: op(protocol.OpSet, large, "data"), HasElse: true})); got {
		t.Error("a write with an else branch coordinates")
	}
}

// takeLocks takes locks under "app" until the quota rejects one, and returns their number. Each adds two items.
func takeLocks(d *driver) (n int) {
	for ; n < 10_000; n++ {
		name := strconv.FormatUint(d.sequence, 10)
		if answer := applied(d.t, d.Machine, commandLog(d.index+1, d.encode(protocol.Transaction{Operations: leasedInsert(tree.IntValue(1), "app", name, token(n))})))[0]; answer.Code != protocol.CodeOK {
			break
		}
		d.index++
	}
	d.index++
	return n
}

func TestQuotaLeavesABoundedRoomForCoordination(t *testing.T) {
	const whole = (2048 + 160/16) / 2
	app := tree.Path{"app"}
	quota := func(items uint64) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpQuota, Path: app, Value: Quota{Items: items}.Value()}
	}
	data := func(items int) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpPut, Path: app, Value: tree.ObjectValue(map[string]tree.Value{"data": tree.ArrayValue(make([]tree.Value, items-1)...)})}
	}
	expect := func(d *driver, when string, want int) {
		t.Helper()
		if got := takeLocks(d); got != want {
			t.Errorf("%s: room for %d locks, want %d", when, got, want)
		}
	}
	old := newDriver(t, protocol.RoomLevel-1)
	old.must(data(160), quota(160))
	expect(old, "below the feature level", 0)

	d := newDriver(t, protocol.RoomLevel)
	d.must(data(10_000))
	d.must(quota(160))
	expect(d, "far above a lowered quota", whole)
	d.must(quota(160))
	d.Machine = restored(t, persist(t, d.Machine))
	expect(d, "after a snapshot and the same quota again", 0)
	d.must(data(160))
	expect(d, "after the data was removed", whole)

	d.must(data(160))
	d.must(leasedInsert(tree.IntValue(1), "app", "first", token(0))...)
	owner := tree.Path{"owner"}
	d.must(protocol.Operation{Kind: protocol.OpSet, Path: owner}, protocol.Operation{Kind: protocol.OpOnLeave, Path: owner, Leave: []protocol.Operation{
		{Kind: protocol.OpSet, Path: app.Child("left"), Value: tree.ArrayValue(make([]tree.Value, 999)...)},
	}})
	d.must(protocol.Operation{Kind: protocol.OpRemove, Path: owner})
	if !d.item("app", "left").Exists() {
		t.Fatal("the on-leave operation was dropped")
	}
	expect(d, "after on-leave operations", whole-1)
}
