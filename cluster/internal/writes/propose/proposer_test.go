package propose

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// proposalOf returns a proposal of n commands of the given size.
func proposalOf(n, bytes int) *proposal {
	return &proposal{commands: make([][]byte, n), bytes: n * bytes}
}

func TestGroupTakesQueuedProposalsUpToItsLimits(t *testing.T) {
	for name, test := range map[string]struct {
		waiting []*proposal
		taken   int
	}{
		"a lone one":               {[]*proposal{proposalOf(1, 10)}, 1},
		"all that wait":            {[]*proposal{proposalOf(1, 10), proposalOf(5, 10), proposalOf(2, 10)}, 3},
		"one that is too large":    {[]*proposal{proposalOf(1, 4*groupBytes), proposalOf(1, 10)}, 1},
		"as many bytes as fit":     {[]*proposal{proposalOf(1, groupBytes/2), proposalOf(1, groupBytes/2), proposalOf(1, 1)}, 2},
		"as many commands as fit":  {[]*proposal{proposalOf(groupCommands-1, 1), proposalOf(1, 1), proposalOf(1, 1)}, 2},
		"not one that goes beyond": {[]*proposal{proposalOf(groupCommands-1, 1), proposalOf(2, 1)}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			p := New(nil, noRoundTrip)
			for _, waiting := range test.waiting {
				p.proposals <- waiting
			}
			batch, left := p.gather(t.Context(), nil)
			if len(batch) != test.taken {
				t.Errorf("%d proposals make the group, want %d", len(batch), test.taken)
			}
			if test.taken < len(test.waiting) && left != test.waiting[test.taken] {
				t.Error("the next one is not the first of the next group")
			}
		})
	}
}

// TestCommandOfALaterReleaseIsNotProposed matters because applying such a command would stop every
// member.
func TestCommandOfALaterReleaseIsNotProposed(t *testing.T) {
	p := New(nil, noRoundTrip)
	command := protocol.AppendCommand(nil, 255, protocol.Header{}, nil)
	_, err := p.Propose(t.Context(), [][]byte{command})
	if !errors.Is(err, tree.ErrVersion) || !WasNotProposed(err) || len(p.proposals) > 0 {
		t.Errorf("error %v, not proposed %v, %d proposals", err, WasNotProposed(err), len(p.proposals))
	}
}

func TestWhichRaftErrorsMeanNotProposed(t *testing.T) {
	for err, want := range map[error]bool{
		raft.ErrNotLeader:        true,
		raft.ErrLeadershipLost:   false,
		raft.ErrAbortedByRestore: false,
		raft.ErrRaftShutdown:     false,
		raft.ErrEnqueueTimeout:   false,
	} {
		if _, got := (group{futures: []raft.ApplyFuture{appliedFuture{err: err}}}).await(); WasNotProposed(got) != want || !errors.Is(got, err) {
			t.Errorf("%v means not proposed: %v, want %v", err, WasNotProposed(got), want)
		}
	}
}

// appliedFuture is a raft.ApplyFuture with either a Raft error or a state machine response.
type appliedFuture struct {
	applied fsm.Applied
	err     error
}

func (f appliedFuture) Error() error  { return f.err }
func (f appliedFuture) Response() any { return f.applied }
func (f appliedFuture) Index() uint64 { return f.applied.Index }

func TestWriteFailsIfTheLeaderFailedToStoreIt(t *testing.T) {
	for failure, want := range map[error]uint64{nil: 7, errors.New("the disk hangs"): 0} {
		p := New(nil, noRoundTrip)
		writer := &proposal{result: make(chan Result, 1)}
		p.slots <- struct{}{}
		p.arrived(writer)
		p.window.proposed()
		p.groups <- group{futures: []raft.ApplyFuture{appliedFuture{applied: fsm.Applied{Index: 7, Term: 2, Err: failure}}}, proposals: []*proposal{writer}}
		close(p.groups)
		p.Collect()
		if result := <-writer.result; result.Index != want || result.err != failure {
			t.Errorf("with failure %v the writer gets %+v", failure, result)
		}
	}
}

func TestLargeGroupIsCutIntoEntries(t *testing.T) {
	for name, test := range map[string]struct{ sizes, want []int }{
		"no command":            {nil, []int{0}},
		"as much as fits":       {[]int{EntryBytes - 1 - 2*lengthBytes, 1}, []int{2}},
		"a byte more":           {[]int{EntryBytes - 2*lengthBytes, 1, 1}, []int{1, 2}},
		"one that is too large": {[]int{2 * EntryBytes, 1, 2 * EntryBytes}, []int{1, 1, 1}},
	} {
		batch := new(proposal)
		for _, size := range test.sizes {
			batch.commands = append(batch.commands, make([]byte, size))
		}
		var got []int
		for _, commands := range entriesOf([]*proposal{batch}) {
			got = append(got, len(commands))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: entries of %v commands, want %v", name, got, test.want)
		}
	}
}

func TestGroupIsAnsweredAsAWhole(t *testing.T) {
	applied := func(index uint64) raft.ApplyFuture {
		return appliedFuture{applied: fsm.Applied{Index: index, Answers: []protocol.Answer{{Revision: index}}}}
	}
	all, err := group{futures: []raft.ApplyFuture{applied(7), applied(8)}}.await()
	if err != nil || all.Index != 8 || len(all.Answers) != 2 || all.Answers[0].Revision != 7 || all.Answers[1].Revision != 8 {
		t.Errorf("two entries are applied as %+v, %v", all, err)
	}
	rejected := appliedFuture{err: raft.ErrNotLeader}
	for name, test := range map[string]struct {
		futures     []raft.ApplyFuture
		notProposed bool
	}{
		"all are rejected":      {[]raft.ApplyFuture{rejected, rejected}, true},
		"the last is rejected":  {[]raft.ApplyFuture{applied(7), rejected}, false},
		"the first is rejected": {[]raft.ApplyFuture{rejected, applied(7)}, false},
	} {
		if _, err := (group{futures: test.futures}).await(); err == nil || WasNotProposed(err) != test.notProposed {
			t.Errorf("%s: error %v, not proposed %v", name, err, WasNotProposed(err))
		}
	}
}
