package outbox

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const mib = 1 << 20

// newAccount returns an account of 32 MiB with a write buffer of 8 MiB.
func newAccount() *account.Account {
	a := account.New(32*mib, nil)
	a.SetWriteBuffer(8 * mib)
	return a
}

func bodyOf(t *testing.T, operations ...protocol.Operation) []byte {
	t.Helper()
	body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
	if err != nil {
		t.Fatal(err)
	}
	return body
}

// largeSet takes just under 1 MiB.
var largeSet = protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"a"}, Value: tree.StringValue(strings.Repeat("x", mib-100))}

func bulkBody(t *testing.T) []byte { return bodyOf(t, largeSet) }

func declare(need protocol.Need) protocol.Operation {
	return protocol.Declare{Path: tree.Path{"a"}, Kind: "queue", Class: protocol.ClassProgress, Need: need}.Operation()
}

// submitAll submits a body from n goroutines, and returns how many got ErrBusy without waiting.
func submitAll(ctx context.Context, o *Outbox, n int, body []byte) int {
	var busy atomic.Int64
	for range n {
		go func() {
			if _, err := o.Submit(ctx, protocol.KindApply, body); errors.Is(err, errs.ErrBusy) {
				busy.Add(1)
			}
		}()
	}
	synctest.Wait()
	return int(busy.Load())
}

func TestFullAccountRejectsOnlyBulkWrites(t *testing.T) {
	renewal := protocol.Operation{Kind: protocol.OpExpire, Path: tree.Path{strings.Repeat("k", 100)}, Value: tree.IntValue(1000)}
	for occupied, want := range map[int64]int{0: 8 + 16, 10 * mib: 8 + 6, 100 * mib: 8} {
		synctest.Test(t, func(t *testing.T) {
			o := newOutbox(new(scripted)) // Run is not started
			a := o.opt.Account
			a.Begin().Record(account.Snapshots, occupied)
			ctx, cancel := context.WithCancel(t.Context())
			if queued := 30 - submitAll(ctx, o, 30, bulkBody(t)); queued != want {
				t.Errorf("%d MiB are queued beside %d MiB of other work, want %d", queued, occupied/mib, want)
			}
			for name, body := range map[string][]byte{
				"a small write":            setBody(t),
				"many renewals":            bodyOf(t, slices.Repeat([]protocol.Operation{renewal}, 4000)...),
				"the move of a large task": bodyOf(t, declare(protocol.NeedRoom), largeSet),
			} {
				if submitAll(ctx, o, 2, body) > 0 {
					t.Errorf("%s: rejected beside %d MiB of other work", name, occupied/mib)
				}
			}
			if submitAll(ctx, o, 1, bodyOf(t, declare(protocol.NeedNone), largeSet)) == 0 {
				t.Errorf("a large new task was queued beside %d MiB of other work", occupied/mib)
			}
			if _, bytes := o.Waiting(); a.Stats().Used[account.Writes] != int64(bytes) {
				t.Errorf("%d bytes are queued, and the account has %+v", bytes, a.Stats())
			}
			cancel()
			synctest.Wait()
			if writes, _ := o.Waiting(); writes != 0 || a.Stats().Used[account.Writes] != 0 {
				t.Errorf("after all callers have left, %d writes are queued, and the account has %+v", writes, a.Stats())
			}
		})
	}
}

func TestBufferedWritesLeaveTheCapacityToReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(new(scripted))
		submitAll(t.Context(), o, 8, bulkBody(t))
		if !o.opt.Account.Begin().TryReserve(account.Queries, 32*mib) {
			t.Errorf("a query does not get the whole capacity: %+v", o.opt.Account.Stats())
		}
	})
}

func TestLanesTakeTurns(t *testing.T) {
	router := &scripted{attempt: func(_ int, commands []protocol.Command) (propose.Result, error) {
		time.Sleep(time.Second)
		return accepted(commands)
	}}
	large, small := bulkBody(t), bodyOf(t, protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"a"}, Value: tree.StringValue(strings.Repeat("x", 30<<10))})
	for _, c := range []struct {
		backlog, last []byte
	}{{large, small}, {small, large}} {
		withOutbox(t, router, func(t *testing.T, o *Outbox) {
			submitAll(t.Context(), o, 24*mib/len(c.backlog), c.backlog)
			if _, err := o.Submit(t.Context(), protocol.KindApply, c.last); err != nil {
				t.Fatal(err)
			}
			if _, bytes := o.Waiting(); bytes < 4*mib {
				t.Errorf("a write of %d bytes has waited until only %d bytes were queued", len(c.last), bytes)
			}
			o.Drain(t.Context())
		})
	}
}
