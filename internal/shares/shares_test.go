package shares

import (
	"iter"
	"testing"
)

const mib = 1 << 20

// budgets yields every MiB up to 8 GiB, where the last share stops growing, and then larger steps.
func budgets() iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for budget := int64(MinBudget); budget <= 1<<60 && yield(budget); {
			if budget += mib; budget > 8<<30 {
				budget += budget / 3
			}
		}
	}
}

func (s Shares) buffers() int64 {
	return s.Writes + s.LogCache + s.Append + s.AppliedChanges + s.RecentChanges + s.History + s.MirrorSnapshot
}

func TestSharesAddUp(t *testing.T) {
	smallest := Divide(MinBudget).buffers()
	for budget := range budgets() {
		s := Divide(budget)
		used := s.Process + s.State + s.Work
		switch {
		case used > budget/16*13:
			t.Fatalf("budget %d: the process, the state and the account take %d bytes", budget, used)
		case budget >= 384*mib && used+s.buffers() > budget:
			t.Fatalf("budget %d: all shares take %d bytes", budget, used+s.buffers())
		case used+s.buffers() > budget+smallest:
			t.Fatalf("budget %d: all shares take %d bytes, which the smallest buffers do not explain", budget, used+s.buffers())
		case s.Process+stateCopies*s.State > budget:
			t.Fatalf("budget %d: a restore of %d bytes does not fit", budget, s.State)
		case s.Replay > s.Work+s.Writes || KeyLimit(s.State) > s.Work/8:
			t.Fatalf("budget %d: the log to replay or the keys do not fit in the account: %+v", budget, s)
		}
	}
}

// The figures are those of release 86f8da97. A share may grow, except State, but none may shrink.
func TestSharesAreThoseOfTheLastRelease(t *testing.T) {
	for budget, want := range map[int64]Shares{
		16 * mib: {
			Process: 8 * mib, State: 2 * mib, Work: 3 * mib,
			Writes: 8 * mib, LogCache: 32 * mib, Append: 8 * mib, AppliedChanges: 8 * mib, RecentChanges: 4 * mib, History: mib, MirrorSnapshot: mib,
			Replay: 4 * mib, Change: 4 * mib, BodyValues: 21_845, Connections: 1536,
		},
		384 * mib: {
			Process: 16 * mib, State: 92 * mib, Work: 138 * mib,
			Writes: 12 * mib, LogCache: 48 * mib, Append: 12 * mib, AppliedChanges: 24 * mib, RecentChanges: 12 * mib, History: 24 * mib, MirrorSnapshot: 6 * mib,
			Replay: 24 * mib, Change: 96 * mib, BodyValues: 524_288, Connections: 3072,
		},
		8192 * mib: {
			Process: 16 * mib, State: 2044 * mib, Work: 3066 * mib,
			Writes: 64 * mib, LogCache: 512 * mib, Append: 64 * mib, AppliedChanges: 256 * mib, RecentChanges: 32 * mib, History: 512 * mib, MirrorSnapshot: 64 * mib,
			Replay: 512 * mib, Change: 256 * mib, BodyValues: 11_184_810, Connections: 4096,
		},
	} {
		if got := Divide(budget); got != want {
			t.Errorf("budget %d:\n got %+v\nwant %+v", budget, got, want)
		}
	}
}
