package checker_test

import (
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

const ms = time.Millisecond

// reported assigns indexes and times to calls. Each completes 10 ms after it is sent, and before
// the next is invoked.
func reported(calls ...history.Call) []history.Call {
	for i := range calls {
		c := &calls[i]
		c.Number, c.Invoked = int64(i+1), 2*i
		if c.Item == "" {
			c.Item = theItem
		}
		if c.Returned = 2*i + 1; c.Kind == history.Info {
			c.Returned, c.Answered = history.Never, history.NeverAnswered
		}
	}
	return calls
}

func call(kind history.Kind, function history.Function, sent time.Duration, revision uint64) history.Call {
	return history.Call{
		Kind: kind, Sent: sent, Answered: sent + 10*ms,
		Function: function, Node: "a", Linearizable: function == history.Get,
		Revision: revision, Life: 1,
	}
}

func leasedFor(ttl time.Duration, c history.Call) history.Call {
	c.TTL = ttl
	return c
}

func there(sent time.Duration, revision uint64) history.Call {
	c := call(history.OK, history.Get, sent, revision)
	c.Found = true
	return c
}

func gone(sent time.Duration, revision uint64) history.Call {
	c := call(history.OK, history.Get, sent, revision)
	c.Code = history.NotFound
	return c
}

// signs returns a quick write every 50 ms, which shows that there is always a leader.
func signs(until time.Duration) (calls []history.Call) {
	for sent := time.Duration(0); sent < until; sent += 50 * ms {
		calls = append(calls, call(history.OK, history.Put, sent, 1))
	}
	return calls
}

// started returns a sample of a node with the given start count.
func started(node string, start, second int) history.Event {
	return look(node, second, func(s *history.Sample) { s.Start = start })
}

func TestLeases(t *testing.T) {
	const ok, info, fail = history.OK, history.Info, history.Fail
	inserted := leasedFor(100*ms, call(ok, history.Insert, 0, 5))
	refreshed := leasedFor(100*ms, call(ok, history.Update, 50*ms, 6))
	missed := call(fail, history.Update, 109*ms, 7)
	missed.Code = history.NotFound
	own := call(ok, history.Insert, 0, 5)
	own.Ephemeral = time.Second
	calmOwn := own
	calmOwn.Sent = 20 * time.Second
	elsewhere := calmOwn
	elsewhere.Node = "b"
	with := call(ok, history.Insert, 0, 6)
	with.Item, with.While = "set/kept", theItem
	on := func(c history.Call) history.Call {
		c.Item = "set/kept"
		return c
	}
	local := there(9*time.Second, 8)
	local.Linearizable = false
	settled := history.Event{Time: 15 * time.Second, Function: history.Settled}
	for _, test := range []struct {
		name   string
		calls  []history.Call
		events []history.Event
		// led is how long there is a leader.
		led  time.Duration
		want int
	}{
		{"expires with its lease", reported(inserted, gone(100*ms, 6)), nil, time.Hour, 0},
		{"expires early", reported(inserted, gone(80*ms, 6)), nil, time.Hour, 1},
		{"an update misses it early", reported(inserted, func() history.Call { m := missed; m.Sent, m.Answered = 80*ms, 90*ms; return m }()), nil, time.Hour, 1},
		{"an update misses it after expiry", reported(inserted, missed), nil, time.Hour, 0},
		{"a tree from before its insert", reported(inserted, gone(20*ms, 4)), nil, time.Hour, 0},
		{"it was removed", reported(inserted, call(ok, history.Remove, 20*ms, 6), gone(40*ms, 7)), nil, time.Hour, 0},
		{"it may have been removed", reported(inserted, call(info, history.Remove, 20*ms, 0), gone(40*ms, 7)), nil, time.Hour, 0},
		{"its removal was rejected", reported(inserted, call(fail, history.Remove, 20*ms, 0), gone(40*ms, 7)), nil, time.Hour, 1},
		{"expires with its second lease", reported(inserted, refreshed, gone(150*ms, 7)), nil, time.Hour, 0},
		{"expires with its first lease", reported(inserted, refreshed, gone(110*ms, 7)), nil, time.Hour, 1},
		{"its second lease is unknown", reported(inserted, leasedFor(10*ms, call(info, history.Update, 50*ms, 0)), gone(70*ms, 7)), nil, time.Hour, 0},
		{"renewed after expiry", reported(inserted, gone(110*ms, 6), leasedFor(100*ms, call(ok, history.Update, 120*ms, 7))), nil, time.Hour, 1},
		{"it comes back", reported(inserted, gone(110*ms, 6), there(130*ms, 7)), nil, time.Hour, 1},
		{"present within the bound", reported(inserted, there(850*ms, 8)), nil, 2 * time.Second, 0},
		{"present long after expiry", reported(inserted, there(9*time.Second, 8)), nil, 10 * time.Second, 1},
		{"a lagging node has it", reported(inserted, local), nil, 10 * time.Second, 0},
		{"there is no leader for a while", reported(inserted, there(9*time.Second, 8)), nil, time.Second, 0},
		{"its node is running", reported(own, there(9*time.Second, 8)), nil, 10 * time.Second, 0},
		{"the node was restarted long before", reported(own, there(9*time.Second, 8)), []history.Event{started("a", 1, 0), started("a", 2, 2)}, 10 * time.Second, 1},
		{"the node was restarted just before", reported(own, there(9*time.Second, 8)), []history.Event{started("a", 1, 0), started("a", 2, 7)}, 10 * time.Second, 0},
		{"another node was restarted", reported(own, there(9*time.Second, 8)), []history.Event{started("b", 1, 0), started("b", 2, 2)}, 10 * time.Second, 0},
		{"expires without faults", reported(calmOwn, gone(23*time.Second, 8)), []history.Event{settled}, time.Minute, 1},
		{"expires during faults", reported(calmOwn, gone(23*time.Second, 8)), nil, time.Minute, 0},
		{"expires without a leader", reported(calmOwn, gone(23*time.Second, 8)), []history.Event{settled}, 20 * time.Second, 0},
		{"expires while its node is unreachable", reported(elsewhere, gone(23*time.Second, 8)), []history.Event{settled}, time.Minute, 0},
		{"deleted with its owner", reported(inserted, with, gone(110*ms, 7), on(gone(110*ms, 7))), nil, time.Hour, 0},
		{"outlives its owner", reported(inserted, with, gone(110*ms, 7), on(there(110*ms, 8))), nil, time.Hour, 1},
		{"deleted before its owner", reported(inserted, with, on(gone(20*ms, 7)), there(30*ms, 8)), nil, time.Hour, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			all := append(signs(min(test.led, time.Minute)), test.calls...)
			expect(t, checker.Leases(test.events, all, test.calls), "leases", test.want)
		})
	}
}

func TestLeaderChangeAllowsLaterExpiry(t *testing.T) {
	calls := reported(leasedFor(100*ms, call(history.OK, history.Insert, 0, 5)), there(3*time.Second, 8))
	term := func(second int, number uint64) history.Event {
		return look("a", second, func(s *history.Sample) { s.Term = number })
	}
	all := append(signs(9*time.Second), calls...)
	expect(t, checker.Leases([]history.Event{term(0, 1), term(1, 1), term(4, 1)}, all, calls), "leases", 1)
	expect(t, checker.Leases([]history.Event{term(0, 1), term(1, 2), term(4, 2)}, all, calls), "leases", 0)
	calls[1].Sent, calls[1].Answered = 8*time.Second, 8*time.Second+10*ms
	expect(t, checker.Leases([]history.Event{term(0, 1), term(1, 2), term(4, 2), term(9, 2)}, all, calls), "leases", 1)
}

func TestLastingOmitsExpiringItems(t *testing.T) {
	kept := call(history.OK, history.Insert, 0, 5)
	under := call(history.Fail, history.Put, 0, 5)
	under.Held = "set/lock"
	expiring := leasedFor(100*ms, call(history.OK, history.Insert, 0, 5))
	expiring.Item = "set/mortal"
	touch := call(history.OK, history.Update, 0, 6)
	touch.Item = "set/mortal"
	if left := checker.Lasting(reported(kept, under, expiring, touch)); len(left) != 1 || left[0].Number != 1 {
		t.Errorf("got %v, want only the first call", left)
	}
}
