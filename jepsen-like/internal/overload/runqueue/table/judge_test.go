package table

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
)

const ms = time.Millisecond

// script builds the observation of a load from 1 s to 21 s, which node a survives and node b does not.
type script struct {
	observation
	number int64
}

// call adds a call that completes with kind, or never if kind is empty. A write gets the next revision.
func (s *script) call(request history.Request, at, took time.Duration, kind history.Kind) {
	s.number++
	request.Number, request.Node = s.number, cmp.Or(request.Node, "a")
	event := history.Event{Kind: history.Invoke, Time: at, Process: int(s.number), Request: request}
	s.events = append(s.events, event)
	if kind == history.OK && request.Function.Writes() {
		event.Revision = uint64(at / ms)
	}
	if kind != "" {
		event.Kind, event.Time = kind, at+took
		s.events = append(s.events, event)
	}
}

func put(at time.Duration) history.Request {
	return history.Request{Function: history.Put, Item: fmt.Sprint("registers/r", int(at/ms))}
}

// writes adds a write per second, except in the given number of seconds from 5 s on.
func (s *script) writes(took time.Duration, skipped int) {
	for second := 1; second < 21; second++ {
		if at := time.Duration(second) * time.Second; second < 5 || second >= 5+skipped {
			s.call(put(at), at, took, history.OK)
		}
	}
}

func (s *script) look(at time.Duration, term uint64, code string) {
	event := history.Event{Kind: history.Info, Time: at, Process: history.Onlooker}
	event.Function, event.Term, event.Code = history.Looked, term, code
	s.events = append(s.events, event)
}

// judge completes the observation with a final state that has every acknowledged write.
func (s *script) judge(row Row) Result {
	slices.SortStableFunc(s.events, func(a, b history.Event) int { return cmp.Compare(a.Time, b.Time) })
	final := history.Dump{Node: "a", Revision: 1 << 20, Items: map[string]int64{}}
	for i, event := range s.events {
		s.events[i].Index = i
		if event.Kind == history.OK && event.Function.Writes() {
			final.Items[event.Item] = event.Number
		}
	}
	if s.finals[0].Dump.Node == "" {
		s.finals[0].Dump = final
	}
	return row.judge(s.observation)
}

func TestRowIsJudged(t *testing.T) {
	read := history.Request{Function: history.Get, Item: put(time.Second).Item, Linearizable: true}
	onB := func(r history.Request) history.Request { r.Node = "b"; return r }
	loseLock := func(lateRefresh bool, write time.Duration) func(*script) {
		return func(s *script) {
			s.call(put(0), 9500*ms, write, history.OK)
			s.finals[0].LostLock, s.finals[0].LateRefresh = true, lateRefresh
		}
	}
	for _, test := range []struct {
		name, row string
		// took and skipped are the arguments of script.writes.
		took    time.Duration
		skipped int
		change  func(s *script)
		// want is the start of a violation, or empty if the row passes.
		want string
	}{
		{name: "fast median", row: "all-2000", took: 499 * ms},
		{name: "slow median", row: "all-2000", took: 500 * ms, want: "median write: 0.50s"},
		{name: "slow median without a limit", row: "preempted-100", took: 900 * ms},
		{name: "short outage", row: "leader-2000", skipped: 2},
		{name: "long outage", row: "leader-2000", skipped: 3, want: "time until writes resume: 4.00s"},
		{name: "outage until the end", row: "leader-killed", skipped: 99, want: "time until writes resume: 17.00s"},
		{name: "outage before the failure", row: "stopped", skipped: 3, change: func(s *script) { s.outageFrom = 9000 * ms }},
		{name: "election before the load", row: "all-2000", change: func(s *script) { s.look(500*ms, 7, "") }},
		{name: "election", row: "all-2000", change: func(s *script) { s.look(9000*ms, 3, "") }, want: "elections: 1"},
		{name: "allowed election", row: "followers", change: func(s *script) { s.look(9000*ms, 3, "") }},
		{name: "second election", row: "followers", change: func(s *script) { s.look(9000*ms, 4, "") }, want: "elections: 2"},
		{name: "indeterminate write", row: "quota", change: func(s *script) { s.call(put(0), 9500*ms, 15000*ms, history.Info) }, want: "failed writes: 1"},
		{name: "failed read", row: "quota", change: func(s *script) { s.call(read, 9500*ms, ms, history.Fail) }, want: "failed reads: 1"},
		{name: "calls cut off by a kill", row: "leader-killed", change: func(s *script) {
			s.call(onB(read), 9500*ms, 0, "")
			s.call(onB(put(0)), 9500*ms, 0, "")
		}},
		{name: "lost lock", row: "leader-killed", change: func(s *script) { s.finals[0].LostLock = true }, want: "lost locks: 1"},
		{name: "late refresh beside a slow write", row: "preempted-200", change: loseLock(true, 5000*ms)},
		{name: "late refresh beside faster writes", row: "preempted-200", change: loseLock(true, 4999*ms), want: "lost locks: 1"},
		{name: "late refresh under a lighter load", row: "preempted-100", change: loseLock(true, 5000*ms), want: "lost locks: 1"},
		{name: "lock lost for another reason", row: "preempted-200", change: loseLock(false, 5000*ms), want: "lost locks: 1"},
		{name: "lost session", row: "leader-killed", change: func(s *script) { s.finals[0].LostSession = true }, want: "lost sessions: 1"},
		{name: "failed probe", row: "tls-mirror", change: func(s *script) { s.probes = []probe{{ready: true}, {}} }, want: "probes and samples"},
		{name: "slow probe", row: "tls-mirror", change: func(s *script) { s.probes = []probe{{took: 5999 * ms, ready: true}} }},
		{name: "late probe", row: "tls-mirror", change: func(s *script) { s.probes = []probe{{took: 6000 * ms, ready: true}} }, want: "probes and samples"},
		{name: "unready sample", row: "tls-mirror", change: func(s *script) { s.look(9000*ms, 2, protocol.NotReady) }, want: "probes and samples"},
		{name: "losses without Admit", row: "http-10ms", change: func(s *script) { s.finals[0].LostLock, s.finals[0].LostSession = true, true }},
		{name: "stale read without Admit", row: "http-10ms", change: func(s *script) { s.call(read, 9500*ms, ms, history.OK) }, want: "linearizable"},
		{name: "enough requests served", row: "admit-10ms", change: func(s *script) { s.responses = []responses{{3000, 1}, {1100, 1}} }},
		{name: "too few requests served", row: "admit-10ms", change: func(s *script) { s.responses = []responses{{3000, 1}, {920, 1}} }, want: "served requests: 49%"},
		{name: "no final state", row: "followers", change: func(s *script) { s.unfinished = errNoReply }, want: "after the load"},
		{name: "stale read", row: "followers", change: func(s *script) { s.call(read, 9500*ms, ms, history.OK) }, want: "linearizable"},
		{name: "lost write", row: "followers", change: func(s *script) { s.finals[0].Dump = history.Dump{Node: "a", Revision: 1 << 20} }, want: "items"},
	} {
		t.Run(test.name, func(t *testing.T) {
			rows, err := Select([]string{test.row})
			if err != nil {
				t.Fatal(err)
			}
			s := script{
				from: time.Second, to: 21 * time.Second, outageFrom: time.Second, queue: 3 * time.Second,
				survivors: []string{"a"}, resuming: []string{"a"}, finals: make([]protocol.Reply, 1)}
			s.look(0, 2, protocol.NotReady)
			s.writes(test.took, test.skipped)
			if test.change != nil {
				test.change(&s)
			}
			result := s.judge(rows[0])
			found := slices.ContainsFunc(result.Violations, func(v string) bool { return strings.HasPrefix(v, test.want) })
			if found != (test.want != "") || len(result.Undecided) > 0 {
				t.Errorf("got\n%v\nwant the violation %q", result, test.want)
			}
		})
	}
}

func TestRowWhoseQueueStayedShortIsInconclusive(t *testing.T) {
	for _, test := range []struct {
		row       string
		queue     time.Duration
		undecided int
	}{
		{"all-2000", 499 * ms, 1},
		{"all-2000", 500 * ms, 0},
		{"preempted-200", ms, 0},
		{"semaphore-5000", ms, 0},
		{"leader-stalls", 0, 0},
	} {
		s := script{
			from: time.Second, to: 21 * time.Second, queue: test.queue, survivors: []string{"a"}, finals: make([]protocol.Reply, 1)}
		s.writes(ms, 0)
		result := s.judge(Rows()[slices.Index(Names(), test.row)])
		if len(result.Undecided) != test.undecided || len(result.Violations) > 0 {
			t.Errorf("got\n%v\nwant %d undecided findings", result, test.undecided)
		}
	}
}

func TestRowInWhichAdmitRefusedNothingIsInconclusive(t *testing.T) {
	s := script{
		from: time.Second, to: 21 * time.Second, survivors: []string{"a"}, finals: make([]protocol.Reply, 1), responses: []responses{{served: 4000}}}
	s.writes(ms, 0)
	result := s.judge(Rows()[slices.Index(Names(), "admit-10ms")])
	if len(result.Undecided) != 1 || len(result.Violations) > 0 {
		t.Errorf("got\n%v\nwant one undecided finding", result)
	}
}

func TestHistoriesAreMergedByTime(t *testing.T) {
	var files []string
	for i, text := range []string{
		`{"time_ns":100,"type":"invoke","number":1}` + "\n" + `{"time_ns":130,"type":"ok","number":1}` + "\n",
		`{"time_ns":110,"type":"invoke","number":2}` + "\n" + `{"time_ns":120,"ty`,
	} {
		files = append(files, filepath.Join(t.TempDir(), "history"))
		if err := os.WriteFile(files[i], []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	events, origin, err := mergeHistories(files)
	var got []string
	for _, event := range events {
		got = append(got, fmt.Sprint(event.Index, event.Number, event.Time))
	}
	if want := []string{"0 1 0s", "1 2 10ns", "2 1 30ns"}; !slices.Equal(got, want) || origin != 100 || err != nil {
		t.Errorf("got %q from %v, %v; want %q from 100ns", got, origin, err, want)
	}
}

func TestManualListsEveryRow(t *testing.T) {
	manual, err := os.ReadFile("../../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range Names() {
		if !strings.Contains(string(manual), "`"+name+"`") {
			t.Errorf("the manual lacks the row %s", name)
		}
	}
}
