package storage

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/tree"
)

// TestStoredEntryWhoseTypeOrTermFlipsIsNotApplied matters because the checksum inside an entry's
// data covers only its commands.
func TestStoredEntryWhoseTypeOrTermFlipsIsNotApplied(t *testing.T) {
	for name, spoil := range map[string]func(*raft.Log){
		"type":     func(l *raft.Log) { l.Type ^= 1 },
		"term":     func(l *raft.Log) { l.Term ^= 4 },
		"index":    func(l *raft.Log) { l.Index ^= 1 },
		"data":     func(l *raft.Log) { l.Data = []byte("anothe") },
		"no seal":  func(l *raft.Log) { l.Extensions = nil },
		"the seal": func(l *raft.Log) { l.Extensions[0] ^= 1 },
	} {
		t.Run(name, func(t *testing.T) {
			below := raft.NewInmemStore()
			var failed error
			store, err := newLogStore(below, &stickyError{failed: func(err error) { failed = err }})
			if err != nil {
				t.Fatal(err)
			}
			entry := &raft.Log{Index: 1, Term: 2, Type: raft.LogCommand, Data: []byte("entry")}
			if err := store.StoreLog(entry); err != nil {
				t.Fatal(err)
			}
			var got raft.Log
			if err := store.GetLog(1, &got); err != nil || !bytes.Equal(got.Data, entry.Data) || got.Extensions != nil || entry.Extensions != nil {
				t.Fatalf("read %+v, %v, and the original is %+v", got, err, entry)
			}
			var stored raft.Log
			if err := below.GetLog(1, &stored); err != nil {
				t.Fatal(err)
			}
			spoil(&stored)
			if err := store.LogStore.StoreLog(&stored); err != nil {
				t.Fatal(err)
			}
			index := stored.Index
			if err := store.GetLog(index, &got); !errors.Is(err, tree.ErrCorrupt) || !errors.Is(failed, tree.ErrCorrupt) {
				t.Errorf("read %+v, %v; OnFailure got %v", got, err, failed)
			}
		})
	}
}

// TestVoteThatFlipsOnDiskIsNotForgotten: a member with a corrupt term or vote could vote twice in
// one term.
func TestVoteThatFlipsOnDiskIsNotForgotten(t *testing.T) {
	below := raft.NewInmemStore()
	store := &stableStore{StableStore: below, sticky: &stickyError{failed: func(error) {}}}
	term, vote := []byte("CurrentTerm"), []byte("LastVoteCand")
	_, missing := below.Get(term)
	if _, err := store.GetUint64(term); err != nil && (missing == nil || err.Error() != missing.Error()) {
		t.Errorf("before anything is stored: %v", err)
	}
	if err := store.SetUint64(term, 7); err != nil {
		t.Fatal(err)
	}
	if err := store.Set(vote, []byte("b")); err != nil {
		t.Fatal(err)
	}
	if got, err := store.GetUint64(term); err != nil || got != 7 {
		t.Errorf("term %d, %v", got, err)
	}
	if got, err := store.Get(vote); err != nil || string(got) != "b" {
		t.Errorf("vote %q, %v", got, err)
	}
	for _, key := range [][]byte{term, vote} {
		stored, err := below.Get(key)
		if err != nil {
			t.Fatal(err)
		}
		for i := range stored {
			spoiled := bytes.Clone(stored)
			spoiled[i] ^= 1
			if err := below.Set(key, spoiled); err != nil {
				t.Fatal(err)
			}
			if got, err := store.Get(key); !errors.Is(err, tree.ErrCorrupt) {
				t.Errorf("%s with byte %d flipped: %q, %v", key, i, got, err)
			}
		}
		if err := below.Set(key, stored[:3]); err != nil {
			t.Fatal(err)
		}
		if got, err := store.Get(key); !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%s cut short: %q, %v", key, got, err)
		}
	}
	if err := below.Set(term, logfile.ChecksummedValue(term, []byte("short"))); err != nil {
		t.Fatal(err)
	}
	if got, err := store.GetUint64(term); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("a term that is no number: %d, %v", got, err)
	}
}

// TestEntryAtTheWrongIndexIsNotApplied covers an entry with a valid checksum at the wrong
// index.
func TestEntryAtTheWrongIndexIsNotApplied(t *testing.T) {
	entry := logfile.ChecksummedEntry(&raft.Log{Index: 7, Term: 2, Type: raft.LogCommand, Data: []byte("entry")})
	if err := logfile.VerifyEntry(8, entry); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("as entry 8: %v", err)
	}
	if err := logfile.VerifyEntry(7, entry); err != nil {
		t.Error(err)
	}
}
