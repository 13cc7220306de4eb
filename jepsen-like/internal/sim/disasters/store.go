package disasters

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/jepsen-like/internal/sim/world"
	disks "example.com/gstate/jepsen-like/overlay/disk"
	"example.com/gstate/tree"
)

const (
	// backupEvery is short, so that a cluster that lives for two seconds leaves several backups.
	backupEvery = 400 * time.Millisecond
	// keptBackups is small, so that old backups are deleted during a run.
	keptBackups = 3
	// storeLatencyMax bounds the duration of an operation on the store.
	storeLatencyMax = 30 * time.Millisecond
	// checksumSuffix marks the object that says that a backup was read back.
	checksumSuffix = ".sha256"
)

var errStoreDown = errors.New("the simulated store is unreachable")

// backupStore is the directory that the members share for their automatic backups. It records every
// backup, and can show a member a wrong directory.
type backupStore struct {
	// root contains the directory "store/prod", which holds the backups, and the empty mount points.
	root string

	mu struct {
		sync.Mutex
		random *rand.Rand
		saved  []savedBackup
		// wrong holds the directory from which a member restores, if that is not the right one.
		wrong map[string]string
		// mounts counts the empty mount points.
		mounts int
		// down makes all operations fail.
		down bool
		// While stalls is set, no checksum is stored. stalled is set once an upload has got that far.
		stalls, stalled bool
	}
}

// savedBackup is a completely uploaded backup.
type savedBackup struct {
	name string
	cluster.Backup
	verified, deleted bool
}

func (b savedBackup) String() string {
	return fmt.Sprintf("the backup of revision %d (%s)", b.Tree.Revision(), b.name)
}

func newBackupStore(f *world.Fleet, root string) (*backupStore, error) {
	s := &backupStore{root: root}
	s.mu.random, s.mu.wrong = rand.New(rand.NewPCG(f.Run.Seed, 7)), map[string]string{}
	if err := os.MkdirAll(s.dir(), 0o700); err != nil || f.Stores == nil {
		return s, err
	}
	// A real fsync would let the scheduler run other goroutines at a moment that the seed does not decide.
	disk, err := disks.Open(root, f.Run.Seed)
	if err == nil {
		f.Stores["backups"] = disk
	}
	return s, err
}

func (s *backupStore) dir() string { return filepath.Join(s.root, "store", "prod") }

// update calls change with s.mu held.
func (s *backupStore) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// configOf returns the backup configuration with which a member starts.
func (s *backupStore) configOf(id string) cluster.BackupConfig {
	s.mu.Lock()
	defer s.mu.Unlock()
	to := &backup.Archive{Store: storeView{backup.Dir(s.dir()), s}, Recent: keptBackups}
	config := cluster.BackupConfig{To: to, RestoreFrom: to, Every: backupEvery}
	if dir, ok := s.mu.wrong[id]; ok {
		config.RestoreFrom = &backup.Archive{Store: storeView{backup.Dir(dir), s}}
	}
	return config
}

// unmount makes a member restore from an empty directory, from its next start on.
func (s *backupStore) unmount(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.mounts++
	s.mu.wrong[id] = filepath.Join(s.root, fmt.Sprint("mount", s.mu.mounts))
	return os.Mkdir(s.mu.wrong[id], 0o700)
}

// nameParent makes a member restore from the parent of the right directory, from its next start on.
func (s *backupStore) nameParent(id string) {
	s.update(func() { s.mu.wrong[id] = filepath.Dir(s.dir()) })
}

// correct undoes unmount and nameParent, and reports whether the member must restart for that.
func (s *backupStore) correct(id string) (restart bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, restart = s.mu.wrong[id]
	delete(s.mu.wrong, id)
	return restart
}

// backups returns all backups so far, including deleted ones.
func (s *backupStore) backups() []savedBackup {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.mu.saved)
}

// newestVerified returns the highest revision of a backup with a checksum, or 0 if there is none.
func (s *backupStore) newestVerified() (revision uint64) {
	for _, b := range s.backups() {
		if b.verified {
			revision = max(revision, b.Tree.Revision())
		}
	}
	return revision
}

// restorable returns the backups that an automatic restore may choose: the newest verified one, and
// newer ones that lack only their checksum.
func (s *backupStore) restorable() []savedBackup {
	newest := s.newestVerified()
	return slices.DeleteFunc(s.backups(), func(b savedBackup) bool { return b.deleted || b.Tree.Revision() < newest })
}

// reach waits as a request to the store would. Like a killed process, a cancelled caller changes nothing.
func (s *backupStore) reach(ctx context.Context) error {
	var latency time.Duration
	var down bool
	s.update(func() { latency, down = time.Duration(s.mu.random.Int64N(int64(storeLatencyMax))), s.mu.down })
	if world.Sleep(ctx, latency) && down {
		return errStoreDown
	}
	return ctx.Err()
}

// mark calls change for the backup with the given name.
func (s *backupStore) mark(name string, change func(*savedBackup)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.mu.saved {
		if s.mu.saved[i].name == name {
			change(&s.mu.saved[i])
		}
	}
}

// storeView is one directory of a backupStore. It implements backup.Store.
type storeView struct {
	backup.Dir
	store *backupStore
}

func (v storeView) Put(ctx context.Context, name string, content io.Reader) error {
	s := v.store
	data, err := io.ReadAll(content)
	checked, isChecksum := strings.CutSuffix(name, checksumSuffix)
	for stalls := isChecksum; err == nil; {
		s.update(func() {
			stalls = stalls && s.mu.stalls
			s.mu.stalled = s.mu.stalled || stalls
		})
		if err = s.reach(ctx); !stalls {
			break
		}
	}
	if err == nil {
		err = v.Dir.Put(ctx, name, bytes.NewReader(data))
	}
	if err != nil {
		return err
	}
	if isChecksum {
		s.mark(checked, func(b *savedBackup) { b.verified = true })
	} else if b, err := cluster.ReadBackup(bytes.NewReader(data)); err == nil {
		s.update(func() { s.mu.saved = append(s.mu.saved, savedBackup{name: name, Backup: b}) })
	}
	return nil
}

func (v storeView) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := v.store.reach(ctx); err != nil {
		return nil, err
	}
	return v.Dir.Get(ctx, name)
}

func (v storeView) List(ctx context.Context) ([]backup.Object, error) {
	if err := v.store.reach(ctx); err != nil {
		return nil, err
	}
	return v.Dir.List(ctx)
}

func (v storeView) Delete(ctx context.Context, name string) error {
	if err := v.store.reach(ctx); err != nil {
		return err
	}
	v.store.mark(name, func(b *savedBackup) { b.deleted = true })
	return v.Dir.Delete(ctx, name)
}

// sameItems reports whether two trees have the same content, whatever their revisions.
func sameItems(a, b *tree.Tree) bool { return a.Root().Value().Equal(b.Root().Value()) }
