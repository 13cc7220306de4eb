package checker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// The checkers run in nearly linear time. These tests compare them with obvious quadratic
// implementations.

func obviousBounds(counter itemCalls, dumps []history.Dump) (findings []Finding) {
	additions, reads := split(counter, dumps)
	for _, read := range reads {
		least, most := int64(0), int64(0)
		for _, call := range additions {
			if call.Kind == history.OK && call.Before(read) {
				least++
			}
			if call.Kind != history.Fail && !read.Before(call) {
				most++
			}
		}
		if read.Value < least || read.Value > most {
			findings = append(findings, Finding{Rule: "counters", Text: fmt.Sprintf(
				"increment lost or applied twice: counter %s is %d, want %d to %d", counter.item, read.Value, least, most), Calls: []history.Call{read}})
		}
	}
	return findings
}

func obviousLocks(events []history.Event, calls []history.Call) (findings []Finding) {
	for _, item := range byItem(calls) {
		l := lock{item: item.item, paces: clockFaultsOf(events), under: map[uint64][]history.Call{}}
		for _, call := range calls {
			switch {
			case call.Item == item.item && call.Function == history.Insert && call.Ends() && call.Kind == history.OK:
				l.grants = append(l.grants, call)
			case call.Held == item.item:
				l.under[call.Token] = append(l.under[call.Token], call)
			}
		}
		slices.SortStableFunc(l.grants, func(a, b history.Call) int { return cmp.Compare(a.Revision, b.Revision) })
		for i := range l.grants {
			l.soonest = append(l.soonest, slices.MinFunc(l.grants[i:], func(a, b history.Call) int { return cmp.Compare(a.Returned, b.Returned) }))
		}
		findings = append(findings, l.check()...)
	}
	return findings
}

func obviousSilence(answers []time.Duration, from, to time.Duration) (longest time.Duration) {
	last := from
	for _, answer := range append(slices.Clone(answers), to) {
		if answer >= from && answer <= to {
			longest = max(longest, answer-last)
			last = answer
		}
	}
	return longest
}

func obviousWithout(signs []time.Duration, from, to time.Duration) (sum time.Duration) {
	last := from
	for _, sign := range append(slices.Clone(signs), to) {
		if sign >= from && sign <= to {
			if sign-last > quickWrite {
				sum += sign - last + quickWrite
			}
			last = sign
		}
	}
	return sum
}

// historyGenerator generates random histories of a few clients. About one call in wrong returns a false result.
type historyGenerator struct {
	*rand.Rand
	wrong int
	calls []history.Call
	open  []int
	index int
}

// errs reports whether the next result should be false.
func (p *historyGenerator) errs() bool { return p.IntN(p.wrong) == 0 }

// begin invokes a call.
func (p *historyGenerator) begin(request history.Request) {
	request.Number = int64(len(p.calls) + 1)
	p.open = append(p.open, len(p.calls))
	p.calls = append(p.calls, history.Call{
		Request: request, Kind: history.Info, Invoked: p.tick(), Returned: history.Never, Sent: p.now(), Answered: history.NeverAnswered,
	})
}

func (p *historyGenerator) tick() int {
	p.index++
	return p.index
}

func (p *historyGenerator) now() time.Duration { return time.Duration(p.index) * time.Millisecond }

// busy reports whether a call should complete before the next one is invoked.
func (p *historyGenerator) busy() bool { return len(p.open) > p.IntN(8) }

// end picks a call to complete. Some never get a response.
func (p *historyGenerator) end() (call *history.Call, answered bool) {
	place := p.IntN(len(p.open))
	call = &p.calls[p.open[place]]
	p.open = slices.Delete(p.open, place, place+1)
	if p.IntN(50) == 0 {
		return call, false
	}
	call.Kind, call.Returned, call.Answered = history.OK, p.tick(), p.now()
	return call, true
}

// counts returns increments of three counters, reads, and outcome lookups.
func (p *historyGenerator) counts(n int) []history.Call {
	sums := map[string]int64{}
	for len(p.calls) < n {
		if !p.busy() {
			p.begin(p.count())
			continue
		}
		call, answered := p.end()
		switch {
		case call.Function == history.Transact && !answered:
			sums[call.Item] += p.Int64N(2)
		case call.Function == history.Transact && p.IntN(20) == 0:
			call.Kind, call.Code = history.Fail, "busy"
		case call.Function == history.Transact:
			sums[call.Item]++
			call.Results = []json.RawMessage{json.RawMessage(strconv.FormatInt(sums[call.Item], 10))}
		case call.Function == history.Get:
			call.Value = sums[call.Item]
			if p.errs() {
				call.Value += p.Int64N(9) - 4
			}
		case call.Function == history.Outcome && p.IntN(2) == 0:
			call.Kind, call.Code = history.Fail, history.GivenUp
		}
	}
	return p.calls
}

func (p *historyGenerator) count() history.Request {
	request := history.Request{Item: fmt.Sprint("c", p.IntN(3)), Function: history.Transact}
	switch draw := p.IntN(100); {
	case draw < 20:
		request.Function = history.Get
	case draw < 22 && len(p.calls) > 0:
		asked := p.calls[p.IntN(len(p.calls))]
		if asked.Kind == history.Info && asked.Function == history.Transact {
			request.Function, request.Item, request.Of = history.Outcome, asked.Item, asked.Number
		}
	}
	return request
}

// lockCalls returns grants of three locks, and fenced writes.
func (p *historyGenerator) lockCalls(n int) []history.Call {
	tokens, revision := map[string][]uint64{}, uint64(0)
	for len(p.calls) < n {
		if !p.busy() {
			p.begin(p.hold(tokens))
			continue
		}
		call, answered := p.end()
		if !answered {
			continue
		}
		if revision++; p.errs() {
			revision -= min(revision, 3)
		}
		call.Revision = revision
		switch {
		case call.Function == history.Insert && (p.errs() || p.IntN(20) == 0):
			tokens[call.Item] = append(tokens[call.Item], revision)
		case call.Function == history.Insert:
			call.Kind, call.Code = history.Fail, history.Exists
		case call.Function == history.Put && p.IntN(3) == 0:
			call.Kind, call.Code = history.Fail, history.Conflict
		}
	}
	return p.calls
}

func (p *historyGenerator) hold(tokens map[string][]uint64) history.Request {
	request := history.Request{Item: fmt.Sprint("l", p.IntN(3))}
	held := tokens[request.Item]
	draw := p.IntN(100)
	if len(held) == 0 || draw < 35 {
		request.Function, request.TTL = history.Insert, 40*time.Millisecond
		return request
	}
	request.Held, request.Token = request.Item, held[len(held)-1-p.IntN(min(4, len(held)))]
	switch {
	case draw < 80:
		request.Function, request.Item = history.Put, fmt.Sprintf("%s-guarded%d", request.Item, len(p.calls)/200)
	case draw < 90:
		request.Function, request.TTL = history.Update, 40*time.Millisecond
	default:
		request.Function = history.Remove
	}
	return request
}

func newPast(seed uint64, wrong int) *historyGenerator {
	return &historyGenerator{Rand: rand.New(rand.NewPCG(seed, 1)), wrong: wrong}
}

func TestCounterBoundsMatchNaiveChecker(t *testing.T) {
	found := 0
	for seed := range uint64(200) {
		calls := newPast(seed, 1+int(seed%20)).counts(int(seed))
		dumps := []history.Dump{{Node: "a", Items: map[string]int64{"c0": int64(seed) / 4, "c1": int64(seed) / 3}}}
		for _, counter := range byItem(calls) {
			got, want := bounds(counter, dumps), obviousBounds(counter, dumps)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: got %v, want %v", seed, got, want)
			}
			found += len(want)
		}
	}
	if found < 100 {
		t.Errorf("%d findings: these histories prove little", found)
	}
}

func TestLocksMatchNaiveChecker(t *testing.T) {
	found := map[string]int{}
	for seed := range uint64(200) {
		calls := newPast(seed, 1+int(seed%20)).lockCalls(int(2 * seed))
		got, want := Locks(nil, calls), obviousLocks(nil, calls)
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("seed %d: got %v, want %v", seed, got, want)
		}
		for _, finding := range want {
			found[finding.Text[len("l0: "):]]++
		}
	}
	if len(found) < 4 {
		t.Errorf("findings %v: these histories prove little", found)
	}
}

func TestLeaderlessTimeMatchesNaiveSum(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	moment := func() time.Duration { return time.Duration(random.IntN(100)) * quickWrite / 4 }
	for range 2000 {
		var moments []time.Duration
		for range random.IntN(20) {
			moments = append(moments, moment())
		}
		slices.Sort(moments)
		from, to := moment(), moment()
		r := leadership{signs: moments, answers: map[string][]time.Duration{"a": moments}}
		if got, want := r.silence("a", from, to), obviousSilence(moments, from, to); got != want {
			t.Fatalf("silence of %v from %v to %v: got %v, want %v", moments, from, to, got, want)
		}
		if got, want := r.without(from, to), obviousWithout(moments, from, to); got != want {
			t.Fatalf("without %v from %v to %v: got %v, want %v", moments, from, to, got, want)
		}
	}
}

// long is the number of calls in a history of several hours.
const long = 200_000

func BenchmarkCountersLongHistory(b *testing.B) {
	calls := newPast(1, long).counts(long)
	for b.Loop() {
		Counters(calls, nil)
	}
}

func BenchmarkLocksLongHistory(b *testing.B) {
	calls := newPast(1, long).lockCalls(long)
	for b.Loop() {
		Locks(nil, calls)
	}
}
