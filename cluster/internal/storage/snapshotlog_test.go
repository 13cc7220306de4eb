package storage

import (
	"cmp"
	"fmt"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

// logOf returns a store with entries first to last of one term.
func logOf(t *testing.T, first, last, term uint64) *raft.InmemStore {
	t.Helper()
	logs := raft.NewInmemStore()
	for i := first; i <= last; i++ {
		if err := logs.StoreLog(&raft.Log{Index: i, Term: term}); err != nil {
			t.Fatal(err)
		}
	}
	return logs
}

// openGuard wraps a log in a snapshotLog, as at startup.
func openGuard(t *testing.T, logs raft.LogStore, store raft.SnapshotStore) *snapshotLog {
	t.Helper()
	from, err := readSnapshots(store, raft.Configuration{}, "")
	if err != nil {
		t.Fatal(err)
	}
	s, err := newSnapshotLog(logs, from)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// receive stores a snapshot from the leader, without restoring it.
func receive(t *testing.T, s *snapshotLog, below raft.SnapshotStore, index, term uint64) {
	t.Helper()
	store := &snapshotStore{sticky: new(stickyError), SnapshotStore: below, log: s}
	sink, err := store.Create(1, index, term, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	snapshot, err := fsm.New(nil).Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := snapshot.Persist(sink); err != nil {
		t.Fatal(err)
	}
}

// install stores and restores a snapshot from the leader, as Raft does.
func install(t *testing.T, s *snapshotLog, below raft.SnapshotStore, index, term uint64) {
	t.Helper()
	receive(t, s, below, index, term)
	take(t, s, below)
}

// take restores the last received snapshot into the state machine.
func take(t *testing.T, s *snapshotLog, below raft.SnapshotStore) {
	t.Helper()
	store := &snapshotStore{sticky: new(stickyError), SnapshotStore: below, log: s}
	list, err := store.List()
	if err != nil {
		t.Fatal(err)
	}
	_, content, err := store.Open(list[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	if err := restore(s, fsm.New(nil), content); err != nil {
		t.Fatal(err)
	}
}

// TestOwnSnapshotBesideAnInstalledOneLeavesNoGap checks that the log is compared with the installed
// snapshot, not with the last completed one. Otherwise it would keep the entries before the
// installed snapshot, and the next start would reject the log for its gap.
func TestOwnSnapshotBesideAnInstalledOneLeavesNoGap(t *testing.T) {
	logs, below, own := logOf(t, 1, 10, 1), raft.NewInmemSnapshotStore(), raft.NewInmemSnapshotStore()
	s := openGuard(t, logs, below)
	receive(t, s, below, 20, 2)
	receive(t, s, own, 8, 1)
	take(t, s, below)
	if err := s.StoreLogs([]*raft.Log{{Index: 21, Term: 2}}); err != nil {
		t.Fatal(err)
	}
	if got := contents(t, logs); got != "21-21" || s.newest() != 20 {
		t.Errorf("the log is %s after a snapshot up to %d, want 21-21 and 20", got, s.newest())
	}
}

func contents(t *testing.T, logs raft.LogStore) string {
	t.Helper()
	first, err := logs.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := logs.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d-%d", first, last)
}

func TestLogThatConflictsWithASnapshot(t *testing.T) {
	for name, test := range map[string]struct {
		first, last uint64 // of term 1
		index, term uint64 // of the snapshot
		after       string
		tainted     bool
		reopened    string
	}{
		"has its last entry":            {1, 10, 5, 1, "1-10", false, "1-10"},
		"has another entry there":       {1, 10, 5, 2, "1-10", true, "0-0"},
		"ends with another entry there": {1, 10, 10, 2, "1-10", true, "0-0"},
		"ends before it":                {1, 10, 20, 2, "0-0", false, "0-0"},
		"begins after it":               {6, 10, 5, 1, "6-10", false, "6-10"},
	} {
		t.Run(name, func(t *testing.T) {
			logs, below := logOf(t, test.first, test.last, 1), raft.NewInmemSnapshotStore()
			s := openGuard(t, logs, below)
			receive(t, s, below, test.index, test.term)
			if got, want := contents(t, logs), fmt.Sprintf("%d-%d", test.first, test.last); got != want || s.tainted() {
				t.Errorf("before the snapshot is taken, the log is %s, tainted %v", got, s.tainted())
			}
			install(t, s, below, test.index, test.term)
			if got := contents(t, logs); got != test.after || s.tainted() != test.tainted {
				t.Errorf("the log is %s, tainted %v, want %s and %v", got, s.tainted(), test.after, test.tainted)
			}
			// Simulate a crash and restart.
			again := openGuard(t, logs, below)
			if got := contents(t, logs); got != test.reopened || again.tainted() {
				t.Errorf("at the next start the log is %s, want %s", got, test.reopened)
			}
		})
	}
}

func TestTaintEndsWithTheFirstEntriesAfterTheSnapshot(t *testing.T) {
	logs, below := logOf(t, 1, 10, 1), raft.NewInmemSnapshotStore()
	s := openGuard(t, logs, below)
	install(t, s, below, 5, 2)
	// Raft finds the conflict at entry 6.
	if err := s.DeleteRange(6, 10); err != nil {
		t.Fatal(err)
	}
	if err := s.StoreLogs([]*raft.Log{{Index: 6, Term: 2}}); err != nil {
		t.Fatal(err)
	}
	if got := contents(t, logs); got != "6-6" || s.tainted() {
		t.Errorf("the log is %s, tainted %v", got, s.tainted())
	}
}

func TestAppendIsAdjustedToTheSnapshot(t *testing.T) {
	for name, test := range map[string]struct {
		previous, first, last, commit uint64
		applied                       uint64 // 0 means 10
		want                          string
	}{
		"after the snapshot":                    {11, 12, 13, 50, 0, "previous 11, entries [12 13], commit 13"},
		"right after it":                        {10, 11, 12, 50, 0, "previous 0, entries [11 12], commit 12"},
		"across its end":                        {8, 9, 12, 50, 0, "previous 0, entries [11 12], commit 12"},
		"before it":                             {3, 4, 6, 50, 0, "previous 0, entries [], commit 6"},
		"before it, but not applied":            {3, 4, 6, 50, 2, "previous 3, entries [4 5 6], commit 6"},
		"a heartbeat":                           {0, 0, 0, 0, 0, "previous 0, entries [], commit 0"},
		"a commit that is behind":               {11, 12, 13, 11, 0, "previous 11, entries [12 13], commit 11"},
		"no entries, and the commit of another": {11, 0, 0, 50, 0, "previous 11, entries [], commit 11"},
	} {
		t.Run(name, func(t *testing.T) {
			below := raft.NewInmemSnapshotStore()
			s := openGuard(t, raft.NewInmemStore(), below)
			install(t, s, below, 10, 2)
			message := &raft.AppendEntriesRequest{PrevLogEntry: test.previous, PrevLogTerm: 2, LeaderCommitIndex: test.commit}
			for i := test.first; i != 0 && i <= test.last; i++ {
				message.Entries = append(message.Entries, &raft.Log{Index: i, Term: 2})
			}
			s.adjustAppend(message, cmp.Or(test.applied, 10))
			indexes := []uint64{}
			for _, entry := range message.Entries {
				indexes = append(indexes, entry.Index)
			}
			got := fmt.Sprintf("previous %d, entries %v, commit %d", message.PrevLogEntry, indexes, message.LeaderCommitIndex)
			if got != test.want {
				t.Errorf("%s, want %s", got, test.want)
			}
		})
	}
}

// restore loads an opened snapshot into machine, as Raft's state machine does.
func restore(log *snapshotLog, machine *fsm.Machine, source io.ReadCloser) error {
	return (&Stores{log: log}).Restore(source, func(_ *raft.SnapshotMeta, state fsm.Verified) error { return machine.Take(state) })
}

func TestContradictsTheSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		logTerm, index, term uint64
		want                 bool
	}{
		"no entry":                   {3, 0, 9, false},
		"compacted, earlier term":    {3, 2, 1, false},
		"compacted, later term":      {3, 2, 4, true},
		"in the log":                 {3, 7, 3, false},
		"another term than the log":  {3, 7, 2, true},
		"the last entry":             {3, 10, 3, false},
		"another last entry":         {3, 10, 2, true},
		"after the snapshot":         {3, 11, 4, false},
		"beside a stale log":         {2, 7, 3, false},
		"last entry and a stale log": {2, 10, 3, false},
	} {
		below := raft.NewInmemSnapshotStore()
		s := openGuard(t, logOf(t, 5, 12, c.logTerm), below)
		install(t, s, below, 10, 3)
		if got := s.contradicts(c.index, c.term); got != c.want {
			t.Errorf("%s: contradicts(%d, %d) = %t", name, c.index, c.term, got)
		}
	}
}
