package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/internal/testkit/tier"
)

// fault is how a faultyStore misbehaves.
type fault int32

const (
	healthy fault = iota
	unreachable
	hangs
	truncatesUploads
	ignoresContent
	truncatesDownloads
)

var errUnreachable = errors.New("connection refused")

// faultyStore is a directory with a fault that can change.
type faultyStore struct {
	backup.Dir
	fault atomic.Int32
}

func newStore(t *testing.T) *faultyStore { return &faultyStore{Dir: backup.Dir(t.TempDir())} }

func (s *faultyStore) set(f fault)      { s.fault.Store(int32(f)) }
func (s *faultyStore) has(f fault) bool { return s.fault.Load() == int32(f) }

func (s *faultyStore) path(name string) string { return filepath.Join(string(s.Dir), name) }

func (s *faultyStore) Put(ctx context.Context, name string, content io.Reader) error {
	switch {
	case s.has(unreachable):
		return errUnreachable
	case s.has(hangs):
		<-ctx.Done()
		return ctx.Err()
	case s.has(ignoresContent):
		content = strings.NewReader("")
	case s.has(truncatesUploads):
		data, _ := io.ReadAll(content)
		content = bytes.NewReader(data[:len(data)/2])
	}
	return s.Dir.Put(ctx, name, content)
}

func (s *faultyStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if s.has(truncatesDownloads) {
		data, err := os.ReadFile(s.path(name))
		return io.NopCloser(bytes.NewReader(data[:len(data)/2])), err
	}
	return s.Dir.Get(ctx, name)
}

func (s *faultyStore) List(ctx context.Context) ([]backup.Object, error) {
	if s.has(unreachable) {
		return nil, errUnreachable
	}
	return s.Dir.List(ctx)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newKeys returns the public half of a new key pair, and both halves.
func newKeys(t *testing.T) (public, both *agekeys.Keys) {
	identity, file := must(age.GenerateHybridIdentity()), filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(file, []byte(identity.String()), 0o600))
	recipients := []string{identity.Recipient().String()}
	return must(agekeys.Load(recipients, "")), must(agekeys.Load(recipients, file))
}

func save(t *testing.T, a *backup.Archive, revision uint64, text string) (backup.Entry, error) {
	return a.Save(t.Context(), backup.Entry{Time: time.Now(), Revision: revision, Items: 1}, strings.NewReader(text+strings.Repeat(" ", 1000)+"."))
}

// load returns the text that save stored.
func load(t *testing.T, a *backup.Archive) (text string, err error) {
	_, _, err = a.Load(t.Context(), func(r io.Reader, _ int64) error {
		data, err := io.ReadAll(r)
		rest, complete := strings.CutSuffix(string(data), ".")
		if text = strings.TrimSpace(rest); err == nil && !complete {
			err = io.ErrUnexpectedEOF
		}
		return err
	})
	return text, err
}

func TestFailedUploadLeavesNothing(t *testing.T) {
	for f, want := range map[fault]string{unreachable: "refused", hangs: "no progress", truncatesUploads: "truncated", ignoresContent: "closed pipe"} {
		synctest.Test(t, func(t *testing.T) {
			store := newStore(t)
			store.set(f)
			if _, err := save(t, &backup.Archive{Store: store}, 1, "one"); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			if left := must(store.Dir.List(t.Context())); len(left) > 0 {
				t.Errorf("after %q the store holds %v", want, left)
			}
		})
	}
}

func TestLoadSkipsOnlyDamagedBackups(t *testing.T) {
	tier.Long(t)
	type scene struct {
		*backup.Archive
		store        *faultyStore
		older, newer string
	}
	public, both := newKeys(t)
	_, other := newKeys(t)
	for _, test := range []struct {
		name        string
		change      func(s scene) error
		want, error string
	}{
		{"intact", func(scene) error { return nil }, "newer", ""},
		{"copied without its checksum", func(s scene) error { return os.Remove(s.newer + ".sha256") }, "newer", ""},
		{"truncated", func(s scene) error { return os.Truncate(s.newer, 700) }, "older", ""},
		{"truncated in the header", func(s scene) error { return os.Truncate(s.newer, 30) }, "older", ""},
		{"an unfinished upload", func(s scene) error { return errors.Join(os.Truncate(s.newer, 0), os.Remove(s.newer+".sha256")) }, "older", ""},
		{"all truncated", func(s scene) error { return errors.Join(os.Truncate(s.newer, 9), os.Truncate(s.older, 9)) }, "", "none of the 2"},
		{"only checksums", func(s scene) error { return errors.Join(os.Remove(s.newer), os.Remove(s.older)) }, "", "no automatic backup"},
		{"no key", func(s scene) error { s.Cipher = public; return nil }, "", "no age identity"},
		{"another key", func(s scene) error { s.Cipher = other; return nil }, "", "cannot decrypt"},
		{"an interrupted download", func(s scene) error { s.store.set(truncatesDownloads); return nil }, "", "received"},
		{"unreachable", func(s scene) error { s.store.set(unreachable); return nil }, "", "refused"},
		{"not mounted", func(s scene) error { return os.RemoveAll(string(s.store.Dir)) }, "", "listing"},
		{"named", func(s scene) error { s.Name = filepath.Base(s.older); return nil }, "older", ""},
		{"named and truncated", func(s scene) error { s.Name = filepath.Base(s.newer); return os.Truncate(s.newer, 700) }, "", ".age: "},
		{"named and missing", func(s scene) error { s.Name = "monday"; return nil }, "", "no backup monday"},
	} {
		t.Run(test.name, func(t *testing.T) {
			store := newStore(t)
			older := must(save(t, &backup.Archive{Store: store}, 1, "older")) // readable without a key
			newer := must(save(t, &backup.Archive{Store: store, Cipher: public}, 2, "newer"))
			s := scene{&backup.Archive{Store: store, Cipher: both}, store, store.path(older.Name), store.path(newer.Name)}
			if bytes.Contains(must(os.ReadFile(s.newer)), []byte("newer")) {
				t.Error("the backup is not encrypted")
			}
			check(t, test.change(s))
			got, err := load(t, s.Archive)
			if test.error == "" && (err != nil || got != test.want) {
				t.Errorf("loaded %q, %v; want %q", got, err, test.want)
			}
			if test.error != "" && (err == nil || errors.Is(err, backup.ErrEmpty) || !strings.Contains(err.Error(), test.error)) {
				t.Errorf("error %v, want %q", err, test.error)
			}
		})
	}
}

func TestStoreWithOnlySubdirectoriesAndHiddenFilesIsEmpty(t *testing.T) {
	store := newStore(t)
	check(t, errors.Join(os.Mkdir(store.path("lost+found"), 0o700), os.WriteFile(store.path(".keep"), nil, 0o600)))
	if _, err := load(t, &backup.Archive{Store: store}); !errors.Is(err, backup.ErrEmpty) {
		t.Error(err)
	}
}

func TestErrorsDoNotQuoteKeys(t *testing.T) {
	secret, file := must(age.GenerateHybridIdentity()).String(), filepath.Join(t.TempDir(), "key")
	check(t, os.WriteFile(file, []byte("x"+secret), 0o600))
	for _, args := range []struct {
		recipients []string
		identity   string
	}{{[]string{secret}, ""}, {nil, secret}, {nil, file}} {
		if _, err := agekeys.Load(args.recipients, args.identity); err == nil || strings.Contains(err.Error(), secret[20:]) {
			t.Errorf("error: %v", err)
		}
	}
}
