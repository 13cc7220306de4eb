package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Defaults for the zero fields of [Archive].
const (
	DefaultRecent = 24
	DefaultDaily  = 14
)

// stallTimeout ends an operation on a store that makes no progress. It lets a store send a buffer
// of 5 MiB at 50 KB/s.
const stallTimeout = 2 * time.Minute

var (
	// ErrEmpty reports that a store was reached, and holds nothing but hidden files and the directories
	// of an empty volume, such as lost+found. A [Browser] also has no backups just above or below it.
	ErrEmpty = errors.New("the store holds no backups")
	// ErrDamaged reports that a stored backup is not what was uploaded.
	ErrDamaged = errors.New("the stored backup is damaged or truncated")
	// ErrNoKey is matched by the error of a [Cipher] that lacks the private key of a backup.
	ErrNoKey = errors.New("the backup is encrypted, and there is no key for it")

	errStalled = fmt.Errorf("the store made no progress for %v", stallTimeout)
)

// Cipher encrypts and decrypts backups. Package backup/agekeys implements it.
type Cipher interface {
	// Encrypt returns a writer that encrypts to w. Closing it must not close w.
	Encrypt(w io.Writer) (io.WriteCloser, error)
	// Decrypt returns the plaintext of r, which may be unencrypted. If it lacks the key, the error
	// must match ErrNoKey, so that the backup is not taken for a damaged one.
	Decrypt(r io.Reader) (io.Reader, error)
	// Recipients returns the public keys, or "" to leave new backups unencrypted.
	Recipients() string
}

// Archive is the backups in one store. It is safe for concurrent use, also by several nodes.
type Archive struct {
	// Store holds the backups. It must not be nil.
	Store Store
	// Cipher, if not nil, encrypts and decrypts them.
	Cipher Cipher
	// Recent is how many of the newest backups are kept. Daily is the number of days, of those that
	// have a backup, whose last one is kept too; a negative number keeps none. The defaults are
	// DefaultRecent and DefaultDaily. A cluster deletes only backups that it has taken itself.
	Recent, Daily int
	// Name, if not empty, is the only object that Load reads. It may be any backup file.
	Name string
	// Prefer is an [Entry].Cluster. If the store has backups with it, Load reads no others. A node
	// that restores uses that of its own cluster name instead.
	Prefer uint64
}

// Locate returns the path or URL of an object, or only its name if the store has no Locate method.
func (a *Archive) Locate(name string) string {
	if store, ok := a.Store.(interface{ Locate(string) string }); ok {
		return store.Locate(name)
	}
	return name
}

// Recipients returns the public keys to which new backups are encrypted, or "".
func (a *Archive) Recipients() string {
	if a.Cipher == nil {
		return ""
	}
	return a.Cipher.Recipients()
}

// List returns the automatic backups, the newest first.
func (a *Archive) List(ctx context.Context) ([]Entry, error) {
	objects, err := a.list(ctx)
	return entriesOf(objects), err
}

func (a *Archive) list(ctx context.Context) ([]Object, error) {
	t := newTransfer(ctx)
	defer t.end()
	objects, err := a.Store.List(t.ctx)
	return objects, t.explain("listing the store", err)
}

// Save stores content as the backup that e describes, and reads it back. It returns e with its name.
// After an error, it tries to delete what it has stored.
func (a *Archive) Save(ctx context.Context, e Entry, content io.WriterTo) (Entry, error) {
	e.Name = e.fileName(a.Recipients() != "")
	e.objects = []string{e.Name, e.Name + checksumSuffix}
	sent, err := a.put(ctx, e.Name, func(w io.Writer) error { return a.encrypt(w, content) })
	if err == nil {
		_, err = a.put(ctx, e.Name+checksumSuffix, func(w io.Writer) error {
			_, err := w.Write(sent.checksumLine(e.Name))
			return err
		})
	}
	if err != nil {
		_ = a.delete(ctx, e) // otherwise Prune does, after the next backup
		return Entry{}, err
	}
	e.Size, e.Verified = sent.bytes, true
	return e, nil
}

func (a *Archive) encrypt(w io.Writer, content io.WriterTo) error {
	if a.Recipients() == "" {
		_, err := content.WriteTo(w)
		return err
	}
	encrypting, err := a.Cipher.Encrypt(w)
	if err == nil {
		_, err = content.WriteTo(encrypting)
	}
	if err != nil {
		return err
	}
	return encrypting.Close()
}

// put streams what write produces into an object, and reads the object back.
func (a *Archive) put(ctx context.Context, name string, write func(io.Writer) error) (*transfer, error) {
	sent := newTransfer(ctx)
	defer sent.end()
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(w)
		w.CloseWithError(err)
		written <- err
	}()
	sent.source = r
	err := a.Store.Put(sent.ctx, name, sent)
	r.Close() // fails write, if the store has not read everything
	if err := sent.explain("uploading "+name, cmp.Or(err, <-written)); err != nil {
		return nil, err
	}
	stored, err := a.get(ctx, name, func(io.Reader) {})
	if err == nil && !bytes.Equal(stored.sum.Sum(nil), sent.sum.Sum(nil)) {
		err = fmt.Errorf("%s: %w: sent %d bytes, and read back %d that differ", name, ErrDamaged, sent.bytes, stored.bytes)
	}
	return sent, err
}

// get passes an object to read, and then reads the rest of it. Its error is that of the store.
func (a *Archive) get(ctx context.Context, name string, read func(io.Reader)) (*transfer, error) {
	t := newTransfer(ctx)
	defer t.end()
	object, err := a.Store.Get(t.ctx, name)
	if err == nil {
		defer object.Close()
		t.source = object
		read(t)
		_, err = io.Copy(io.Discard, t)
	}
	return t, t.explain("reading "+name, err)
}

// Check reads a verified backup again. The error matches [ErrDamaged] if the backup has changed.
func (a *Archive) Check(ctx context.Context, e Entry) error {
	stored, err := a.get(ctx, e.Name, func(io.Reader) {})
	if err != nil {
		return err
	}
	return a.compare(ctx, e, stored)
}

// compare returns ErrDamaged only if it has read all of e and of its checksum, and they differ. Damage
// makes Load return older data, which an interrupted download must not cause.
func (a *Archive) compare(ctx context.Context, e Entry, stored *transfer) error {
	if stored.bytes != e.Size {
		return fmt.Errorf("reading %s: received %d of %d bytes", e.Name, stored.bytes, e.Size)
	}
	if !e.Verified {
		return fmt.Errorf("%s: %w: its upload was not completed", e.Name, ErrDamaged)
	}
	want := stored.checksumLine(e.Name)
	recorded := make([]byte, len(want))
	var short error
	if _, err := a.get(ctx, e.Name+checksumSuffix, func(r io.Reader) { _, short = io.ReadFull(r, recorded) }); err != nil {
		return err
	}
	if short != nil || !bytes.Equal(recorded, want) {
		return fmt.Errorf("%s: %w", e.Name, ErrDamaged)
	}
	return nil
}

// Load calls decode with the plaintext of the newest backup and its stored size, and returns the
// backup's name. If decode fails and the backup is damaged, Load tries the one before, and lists the
// reason in skipped. Any other failure, such as a missing key or an unreachable store, ends it, because
// an older backup would lose data needlessly. Load also fails if two clusters have written to the store side by
// side, so that the newest backup by revision is not the newest by time. The error matches [ErrEmpty] only if the store is empty.
func (a *Archive) Load(ctx context.Context, decode func(r io.Reader, size int64) error) (name string, skipped []error, err error) {
	entries, err := a.candidates(ctx)
	if err != nil {
		return "", nil, err
	}
	for _, e := range entries {
		var failed error
		stored, err := a.get(ctx, e.Name, func(r io.Reader) {
			if a.Cipher != nil {
				r, failed = a.Cipher.Decrypt(r)
			} else if strings.HasSuffix(e.Name, ".age") && a.Name == "" {
				failed = ErrNoKey
			}
			if failed == nil {
				failed = decode(r, e.Size)
			}
		})
		if err != nil || failed == nil {
			return e.Name, skipped, err
		}
		if err = a.compare(ctx, e, stored); err == nil || a.Name != "" || !e.Verified && blamesReader(failed) {
			err = fmt.Errorf("%s: %w", e.Name, failed)
		}
		if !errors.Is(err, ErrDamaged) {
			return "", skipped, err
		}
		skipped = append(skipped, fmt.Errorf("%w (%v)", err, failed))
	}
	return "", skipped, fmt.Errorf("none of the %d backups is readable: %w", len(skipped), skipped[0])
}

// blamesReader reports whether a failure to decode a backup lies with the reader. Without a checksum,
// nothing else tells such a backup from a truncated upload.
func blamesReader(err error) bool {
	return errors.Is(err, ErrNoKey) || errors.Is(err, tree.ErrVersion) || errors.Is(err, protocol.ErrQuota) || errors.Is(err, errs.ErrBusy)
}

// candidates returns the backups that Load tries, in order. It returns at least one, or an error.
func (a *Archive) candidates(ctx context.Context) ([]Entry, error) {
	objects, err := a.list(ctx)
	if err != nil {
		return nil, err
	}
	if a.Name != "" {
		i := slices.IndexFunc(objects, func(o Object) bool { return o.Name == a.Name })
		if i < 0 {
			return nil, fmt.Errorf("the store has no backup %s", a.Name)
		}
		return []Entry{{Object: objects[i]}}, nil
	}
	entries := slices.DeleteFunc(entriesOf(objects), func(e Entry) bool { return e.Name == "" })
	if len(entries) == 0 {
		return nil, a.whyNoBackup(ctx, objects)
	}
	if slices.ContainsFunc(entries, func(e Entry) bool { return e.Cluster == a.Prefer }) {
		entries = slices.DeleteFunc(entries, func(e Entry) bool { return e.Cluster != a.Prefer })
	}
	if rival, found := rivalOf(entries, time.Now()); found {
		return nil, fmt.Errorf("two clusters have written to the store: %s has the highest revision, but another cluster took %s later; "+
			"name the backup to restore, or delete the backups of the unwanted cluster", a.Locate(entries[0].Name), a.Locate(rival.Name))
	}
	return entries, nil
}

// transfer is one operation on a store. It hashes the bytes that pass, and cancels its context if
// none do for stallTimeout.
type transfer struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	idle   *time.Timer
	source io.Reader
	sum    hash.Hash
	bytes  int64
	// err is the first error of source. A decoder may hide it, so Read repeats it.
	err error
}

func newTransfer(ctx context.Context) *transfer {
	t := &transfer{sum: sha256.New()}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.idle = time.AfterFunc(stallTimeout, func() { t.cancel(errStalled) })
	return t
}

func (t *transfer) end() {
	t.idle.Stop()
	t.cancel(nil)
}

// Read implements io.Reader.
func (t *transfer) Read(p []byte) (n int, _ error) {
	if t.err = cmp.Or(t.err, context.Cause(t.ctx)); t.err == nil {
		n, t.err = t.source.Read(p)
		t.idle.Reset(stallTimeout)
		t.sum.Write(p[:n])
		t.bytes += int64(n)
	}
	return n, t.err
}

// explain adds the action to a store's error, and replaces a cancellation with its cause.
func (t *transfer) explain(action string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", action, cmp.Or(context.Cause(t.ctx), err))
}

func (t *transfer) checksumLine(name string) []byte {
	return fmt.Appendf(nil, "%x  %s\n", t.sum.Sum(nil), name)
}
