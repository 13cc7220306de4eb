package storage

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// testMembers is the configuration of the snapshots below.
var testMembers = raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}}}

// snapshotDir creates a directory with snapshots at entries 28 and 52.
func snapshotDir(t *testing.T) (dir string, store raft.SnapshotStore) {
	t.Helper()
	dir = t.TempDir()
	store, err := raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	machine := fsm.New(nil)
	_, peers := raft.NewInmemTransport("a") // encodes addresses
	for _, index := range []uint64{28, 52} {
		open := protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)
		machine.Apply(&raft.Log{Index: index, Term: 2, Type: raft.LogCommand, Data: protocol.EncodeEntry([][]byte{open})})
		sink, err := store.Create(raft.SnapshotVersionMax, index, 2, testMembers, 1, peers)
		if err != nil {
			t.Fatal(err)
		}
		snapshot, err := machine.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := snapshot.Persist(sink); err != nil {
			t.Fatal(err)
		}
	}
	return dir, store
}

// TestCorruptSnapshotMetadataIsDetected flips bits in each byte of the newest meta.json.
// A wrong term would cause the log to be deleted, and a wrong index would skip entries.
func TestCorruptSnapshotMetadataIsDetected(t *testing.T) {
	tier.Long(t)
	dir, store := snapshotDir(t)
	list, err := store.List()
	if err != nil || len(list) != 2 {
		t.Fatalf("%d snapshots, %v", len(list), err)
	}
	file := filepath.Join(dir, datadir.SnapshotsDir, list[0].ID, "meta.json")
	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	damaged, bits := 0, tier.Pick(1, 8) // bits flipped in each byte
	for at := range good {
		for i := range bits {
			bit := (at + i) % 8
			content := bytes.Clone(good)
			content[at] ^= 1 << bit
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
			rejected := noticed(t, store, dir, list[0])
			if rejected {
				damaged++
			}
			saved := SavedSnapshot{list[0].ID, list[0].Index, list[0].Term}
			if _, err := saved.Read(dir, []string{"a", "b"}); (err != nil) != rejected {
				t.Errorf("%q: rejected by a start: %v; by an inspection: %v", content, rejected, err)
			}
		}
	}
	if damaged < bits*len(good)/8 {
		t.Errorf("%d of %d flips were noticed", damaged, bits*len(good))
	}
}

func TestSnapshotIDThatIsNoFileNameIsCorruption(t *testing.T) {
	for name, suffix := range map[string]string{
		"invalid on Windows": "<",
		"NUL":                `\u0000`,
		"too long":           strings.Repeat("0", 300),
		"below a file":       "/meta.json",
	} {
		t.Run(name, func(t *testing.T) {
			dir, store := snapshotDir(t)
			list, err := store.List()
			if err != nil {
				t.Fatal(err)
			}
			id := list[0].ID
			file := filepath.Join(dir, datadir.SnapshotsDir, id, "meta.json")
			good, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, bytes.Replace(good, []byte(id), []byte(id+suffix), 1), 0o600); err != nil {
				t.Fatal(err)
			}
			if !noticed(t, store, dir, list[0]) {
				t.Error("the damage was not noticed at startup")
			}
			meta, content, err := store.Open(id)
			if err != nil {
				t.Fatal(err)
			}
			defer content.Close()
			if err := (&snapshotStore{dir: dir, initialMembers: testMembers}).recheck(meta); !errors.Is(err, tree.ErrCorrupt) {
				t.Errorf("before sending: %v, want ErrCorrupt", err)
			}
		})
	}
}

// noticed reports whether the newest snapshot is detected as damaged. If it is not, Raft must see
// its original metadata.
func noticed(t *testing.T, store raft.SnapshotStore, dir string, want *raft.SnapshotMeta) bool {
	t.Helper()
	got, err := readSnapshots(store, testMembers, dir)
	if err != nil {
		t.Fatal(err)
	}
	shown, err := (&snapshotStore{SnapshotStore: store, damaged: got.damaged}).List()
	if err != nil {
		t.Fatal(err)
	}
	if got.damage != nil {
		if !errors.Is(got.damage, tree.ErrCorrupt) || got.index != 28 || got.newest < 52 || len(shown) != 1 || shown[0].Index != 28 {
			t.Errorf("damage %v, starts from entry %d of %d, and Raft is given %d snapshots", got.damage, got.index, got.newest, len(shown))
		}
		return true
	}
	// Raft ignores Peers in this snapshot version, and the configuration index does not affect its
	// behavior.
	now := *shown[0]
	now.Peers, now.ConfigurationIndex = want.Peers, want.ConfigurationIndex
	if got.index != 52 || !reflect.DeepEqual(&now, want) {
		content, _ := os.ReadFile(filepath.Join(dir, datadir.SnapshotsDir, want.ID, "meta.json"))
		t.Errorf("taken for good: %s", content)
	}
	return false
}

// unopenable is a snapshot store whose Open always fails.
type unopenable struct{ raft.SnapshotStore }

func (unopenable) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return nil, nil, io.ErrNoProgress
}

// TestMemberReadsItsSnapshotOnce checks that the state machine reuses the content that was verified
// at startup, and that later callers read from the store.
func TestMemberReadsItsSnapshotOnce(t *testing.T) {
	dir, store := snapshotDir(t)
	from, err := readSnapshots(store, testMembers, dir)
	if err != nil {
		t.Fatal(err)
	}
	checked := &snapshotStore{SnapshotStore: unopenable{store}}
	checked.verified.Store(from.verified)
	_, source, err := checked.Open(from.verified.meta.ID)
	if err != nil {
		t.Fatal(err)
	}
	machine := fsm.New(nil)
	if err := restore(&snapshotLog{LogStore: raft.NewInmemStore()}, machine, source); err != nil || machine.State().Index != 52 {
		t.Errorf("the state is that of entry %d, with error %v", machine.State().Index, err)
	}
	if _, _, err := checked.Open(from.verified.meta.ID); !errors.Is(err, io.ErrNoProgress) {
		t.Errorf("the second time: %v", err)
	}
}

// TestLogMustReplaceADamagedSnapshot checks that a member starts from an older snapshot only if its
// log has all later entries.
func TestLogMustReplaceADamagedSnapshot(t *testing.T) {
	damage := errors.New("damaged")
	for name, test := range map[string]struct {
		first, last uint64
		from        startupSnapshots
		accepted    bool
	}{
		"the log leads from the older one to it":   {29, 52, startupSnapshots{index: 28, newest: 52, damage: damage}, true},
		"the log overlaps the older one":           {20, 60, startupSnapshots{index: 28, newest: 52, damage: damage}, true},
		"the log begins too late":                  {30, 60, startupSnapshots{index: 28, newest: 52, damage: damage}, false},
		"the log ends too early":                   {29, 51, startupSnapshots{index: 28, newest: 52, damage: damage}, false},
		"there is no log":                          {1, 0, startupSnapshots{index: 28, newest: 52, damage: damage}, false},
		"no snapshot is left, and the whole log":   {1, 52, startupSnapshots{newest: 52, damage: damage}, true},
		"no snapshot is left, and not all the log": {2, 52, startupSnapshots{newest: 52, damage: damage}, false},
	} {
		t.Run(name, func(t *testing.T) {
			logs := logOf(t, test.first, test.last, 1)
			before := contents(t, logs)
			_, err := newSnapshotLog(logs, test.from)
			if (err == nil) != test.accepted || err != nil && !errors.Is(err, damage) {
				t.Errorf("error is %v, want accepted: %v", err, test.accepted)
			}
			if after := contents(t, logs); after != before {
				t.Errorf("the log is %s, and was %s", after, before)
			}
		})
	}
}

// TestSnapshotThatIsDamagedWhileItIsWrittenIsNotKept checks that Close fails, because Raft compacts
// its log only after a successful Close.
func TestSnapshotThatIsDamagedWhileItIsWrittenIsNotKept(t *testing.T) {
	dir := t.TempDir()
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, allSnapshots, hclog.NewNullLogger())
	log, logErr := newSnapshotLog(raft.NewInmemStore(), startupSnapshots{})
	if err := errors.Join(err, logErr); err != nil {
		t.Fatal(err)
	}
	store := &snapshotStore{sticky: new(stickyError), SnapshotStore: files, log: log, dir: dir}
	sink, err := store.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	content := make([]byte, 1<<16) // more than the store buffers
	_, err = sink.Write(content)
	content[9] = 1
	state := filepath.Join(dir, datadir.SnapshotsDir, sink.ID()+unfinishedSuffix, "state.bin")
	if err := errors.Join(err, os.WriteFile(state, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	err = sink.Close()
	if kept, _ := store.List(); err == nil || len(kept) > 0 {
		t.Errorf("it is completed with the error %v, and %d are kept", err, len(kept))
	}
}
