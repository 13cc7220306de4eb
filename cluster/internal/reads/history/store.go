package history

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
)

// Options configures a Store.
type Options struct {
	Files   Files
	Applied *applied.Publisher
	Ages
	// Bytes limits the history that no cursor holds.
	Bytes int64
	// ChangeBytes limits one encoded change, as does Bytes unless there are cursors. A larger change ends the
	// history of its paths; see outline.go.
	ChangeBytes int
	// UnwrittenBytes limits the segments that wait in memory while the process has no free file descriptor.
	UnwrittenBytes int64
	// Account, if not nil, is charged for a large change until it is written.
	Account *account.Account
	// Shortage returns by how many bytes the free disk space is below its low watermark.
	Shortage func() int64
	// ShortageFor, if not nil, returns how many bytes must be freed so that a file of the given size leaves the Raft log its space.
	ShortageFor func(bytes int64) int64
	Log         hclog.Logger
}

// Store holds this node's history. A failure of its files loses history, but is not fatal.
// This file has the segments, record.go adds changes, retention.go drops them, and released.go
// answers for the recent changes that have left memory.
type Store struct {
	opt   Options
	files bufferedFiles
	queue queue
	// filters has the filters of some of the files. It is only added to under mu, so that no filter outlives its file.
	filters filters
	// stats is replaced after each change of mu, so that reading it never waits for the disk.
	stats atomic.Pointer[Stats]
	// gaps is signalled when the store skips revisions. Its capacity is 1.
	gaps chan struct{}
	// syncing serializes Sync, which does not hold mu while it waits for the disk.
	syncing sync.Mutex

	mu struct {
		sync.Mutex
		// files is sorted and has no overlaps. bytes is the disk space that it takes, and held
		// is the part of that which cursors need.
		files       []file
		bytes, held int64
		// open has the newest changes, which are in no file yet. Its body is only appended to.
		open segment
		// opened is when open got its first change, and first is the time of that change.
		opened, first time.Time
		// shared reports that a reader has been given open, so that its memory cannot be reused.
		shared bool
		// rescued has the released changes that no file has any more. opaque is the revision of the last opaque change.
		rescued []segment
		opaque  uint64
		// dropped has the files that trim has removed, as long as their changes are still served as recent ones.
		dropped []span
		// unsynced names the files written since the last Sync.
		unsynced []string
		// floor is the revision up to which changes were dropped on purpose or are lost on all
		// members. It is not stored, because a restarted node soon arrives at it again.
		floor uint64
		// reportedFloor is the floor up to which overruns were reported.
		reportedFloor uint64
		// givenUp is the last revision whose change no member had.
		givenUp uint64
		// stopped has the reactions that had no instance at the last trim.
		stopped stoppedReactions
		// started is set once the files beyond the node's snapshot are removed.
		started bool
		// failing suppresses repeated messages about failed writes.
		failing           bool
		damaged, overruns uint64
	}
}

// Stats describes a store.
type Stats struct {
	// Oldest and Newest are the revisions between which the store has every change.
	Oldest, Newest uint64
	// FirstRestore is the revision of the restore with which the cluster began, or 0 if the store has none.
	FirstRestore uint64
	// Floor is the revision up to which changes are known to be gone.
	Floor uint64
	// Bytes is the size of the files.
	Bytes int64
	// Held is the size of the history after the slowest cursor, as a fraction of the hard limit.
	Held float64
	// Damaged counts the files that could not be read or written. Overruns counts the cursors
	// whose changes were dropped.
	Damaged, Overruns uint64
}

// Open returns a store with the segments in opt.Files. The node's state must still be empty.
func Open(opt Options) *Store {
	s := &Store{opt: opt, gaps: make(chan struct{}, 1)}
	s.files.Files, s.files.limit, s.files.unwritten = opt.Files, opt.UnwrittenBytes, make(map[string][]byte)
	s.queue.wake, s.filters.account = make(chan struct{}, 1), opt.Account
	s.mu.Lock()
	defer s.unlock()
	sizes, err := opt.Files.List()
	if err != nil {
		s.reportDamage("cannot list the history's files", err)
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		found, ok := parseName(name)
		switch n := len(s.mu.files); {
		case ok && (n == 0 || found.after >= s.mu.files[n-1].last):
			s.insert(file{found, sizes[name]})
		case ok || name == partialName: // a crash interrupted the replacement of a file
			s.removeFile(name)
		}
	}
	s.findLastOutline()
	return s
}

// RemoveAll removes the segments in opt.Files, which a node without a store would never trim.
func RemoveAll(opt Options) {
	s := Open(opt)
	for len(s.mu.files) > 0 {
		s.remove(len(s.mu.files) - 1)
	}
}

// unlock publishes the statistics and releases mu.
func (s *Store) unlock() {
	oldest := s.mu.open.after
	for i := s.search(oldest); oldest > 0 && i >= 0 && i < len(s.mu.files) && s.mu.files[i].has(oldest); i-- {
		oldest = s.mu.files[i].after
	}
	s.stats.Store(&Stats{
		Oldest: oldest, Newest: s.mu.open.last, FirstRestore: s.firstRestore(), Floor: s.mu.floor, Bytes: s.mu.bytes,
		Held: float64(s.mu.held) / float64(HoldFactor*s.opt.Bytes), Damaged: s.mu.damaged, Overruns: s.mu.overruns,
	})
	s.mu.Unlock()
}

// Stats returns the store's statistics without blocking. A nil store is empty.
func (s *Store) Stats() Stats {
	if s == nil {
		return Stats{}
	}
	return *s.stats.Load()
}

// oldest returns the revision from which the files and the queue have every change. It does not block.
func (s *Store) oldest() uint64 {
	if s == nil {
		return math.MaxUint64
	}
	stats := s.Stats()
	if gap := s.queue.gap.Load(); gap > stats.Newest {
		return gap
	}
	return stats.Oldest
}

// search returns the position of the first file that does not end before revision.
func (s *Store) search(revision uint64) int {
	return sort.Search(len(s.mu.files), func(i int) bool { return s.mu.files[i].last >= revision })
}

func (s *Store) insert(f file) {
	s.mu.files = slices.Insert(s.mu.files, s.search(f.last), f)
	s.mu.bytes += f.space()
}

// write stores a segment that overlaps no file, and reports whether that succeeded.
func (s *Store) write(seg segment) bool {
	if seg.after == seg.last {
		return true
	}
	written := s.writeFile(seg.span, int64(len(seg.body)), seg.writeBody)
	if written {
		s.filters.add(seg.span, s.filters.build(seg))
	}
	return written
}

// writeFile is like write, for a segment whose body of the given size need not be in memory.
func (s *Store) writeFile(seg span, size int64, body func(io.Writer)) bool {
	size += int64(headerBytes + checksumBytes)
	content, first := func(w io.Writer) error { return seg.writeFile(w, body) }, s.files.bytes == 0
	switch err := s.files.Write(seg.name(), content); {
	case err == nil:
		s.mu.unsynced, s.mu.failing = append(s.mu.unsynced, seg.name()), false
	case errs.IsOutOfDescriptors(err) && s.files.hold(seg.name(), size, content):
		if first {
			s.opt.Log.Warn("cannot write the history for now; the changes wait in memory", "limit_bytes", s.files.limit, "error", err)
		}
	default:
		if s.mu.damaged++; !s.mu.failing {
			s.opt.Log.Error("cannot write the history; the node continues without these changes", "file", seg.name(), "error", err)
		}
		s.mu.failing = true
		return false
	}
	s.insert(file{seg, size})
	return true
}

// writeUnwritten retries the segments that wait in memory. mu must be held.
func (s *Store) writeUnwritten() { s.mu.unsynced = append(s.mu.unsynced, s.files.retry()...) }

// remove deletes the file at position i.
func (s *Store) remove(i int) {
	f := s.mu.files[i]
	s.rescueFile(f)
	s.filters.remove(f.span)
	s.mu.files, s.mu.bytes = slices.Delete(s.mu.files, i, i+1), s.mu.bytes-f.space()
	s.removeFile(f.name())
}

func (s *Store) removeFile(name string) {
	s.mu.unsynced = slices.DeleteFunc(s.mu.unsynced, func(other string) bool { return other == name })
	if err := s.files.Remove(name); err != nil {
		s.opt.Log.Warn("cannot remove a file of the history", "file", name, "error", err)
	}
}

// narrow reduces the file at position i to its changes from after+1 to last. The replacement is
// durable before the original is removed. If the caller will retry, a lack of file descriptors changes nothing.
func (s *Store) narrow(i int, after, last uint64, willRetry bool) {
	old := s.mu.files[i]
	seg, err := old.read(&s.files, nil)
	if willRetry && errs.IsOutOfDescriptors(err) {
		return
	}
	s.rescueFile(old)
	s.filters.remove(old.span)
	s.mu.files, s.mu.bytes = slices.Delete(s.mu.files, i, i+1), s.mu.bytes-old.space()
	if err == nil {
		if seg = seg.within(after, last); s.write(seg) {
			if err = s.files.Sync([]string{seg.name()}); errs.IsOutOfDescriptors(err) {
				err = nil // left to the next Sync
			}
		}
	}
	if err != nil {
		s.reportDamage("cannot shorten a file of the history", err)
	}
	s.removeFile(old.name())
}

func (s *Store) reportDamage(message string, err error) {
	s.mu.damaged++
	s.opt.Log.Error(message+"; the changes are fetched from a peer if one has them", "error", err)
}

// locate returns the file that has a change, or else the open segment if that has it.
func (s *Store) locate(revision uint64) (f file, open segment, found bool) {
	s.mu.Lock()
	defer s.unlock()
	s.flush()
	if i := s.search(revision); i < len(s.mu.files) && s.mu.files[i].has(revision) {
		return s.mu.files[i], segment{}, true
	}
	s.mu.shared = true
	return file{}, s.mu.open, s.mu.open.has(revision)
}

// locateOwn is like locate for this node's readers, which also get the rescued segments.
func (s *Store) locateOwn(revision uint64) (f file, inMemory segment, found bool) {
	if f, inMemory, found = s.locate(revision); !found {
		inMemory, found = s.findRescued(revision)
	}
	return f, inMemory, found
}

// size returns the encoded size of the segment that has a change.
func (s *Store) size(revision uint64) (bytes int64, found bool) {
	if s == nil {
		return 0, false
	}
	f, inMemory, found := s.locateOwn(revision)
	switch {
	case !found:
		return 0, false
	case f.last == 0:
		return int64(headerBytes + len(inMemory.body) + checksumBytes), true
	}
	return min(f.size, maxSegmentBytes), true
}

// load returns the segment that has a change, possibly in buffer. A damaged file is removed and counts
// as not found. The error is about the environment, and says nothing about the history.
func (s *Store) load(revision uint64, buffer []byte) (seg segment, found bool, err error) {
	for s != nil {
		f, inMemory, found := s.locateOwn(revision)
		if f.last == 0 {
			return inMemory, found, nil
		}
		switch seg, err = f.read(&s.files, buffer); {
		case errs.IsOutOfDescriptors(err): // a later attempt or another node can succeed
			return segment{}, false, fmt.Errorf("%w: %w", errs.ErrBusy, err)
		case errs.IsEnvironment(err):
			return segment{}, false, err
		case err == nil:
			s.filterLoaded(f, seg)
			return seg, true, nil
		}
		s.discard(f, err)
	}
	return segment{}, false, nil
}

// filterLoaded gives a filter to a file that has none, such as a large one or one from before the node's start.
func (s *Store) filterLoaded(f file, seg segment) {
	filter := s.filters.build(seg)
	if filter == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.mu.files, f) {
		s.filters.add(f.span, filter)
	}
}

// unaffected returns the range of the file that has a change, if its filter proves that no change in that file affects
// a normal scope. It does not wait for the disk.
func (s *Store) unaffected(revision uint64, scope Scope) (whole span, proven bool) {
	if s == nil {
		return span{}, false
	}
	entry := s.filters.find(revision)
	return entry.span, entry.filter != nil && !slices.ContainsFunc(scope, entry.filter.mayAffect)
}

// discard removes a file that could not be read, unless it has been removed meanwhile.
func (s *Store) discard(f file, cause error) {
	s.mu.Lock()
	defer s.unlock()
	if i := slices.Index(s.mu.files, f); i >= 0 {
		s.reportDamage("the history is damaged", cause)
		s.remove(i)
	}
}

// chunk returns a part of the encoded segment that has a change, and the size of the whole. It does
// not verify a file, because the receiver does.
func (s *Store) chunk(revision uint64, offset, size int64) (data []byte, total int64, found bool, err error) {
	if s == nil {
		return nil, 0, false, nil
	}
	f, open, found := s.locate(revision)
	switch {
	case !found || size == 0:
		return nil, 0, found, nil
	case f.last == 0 && size >= int64(headerBytes+len(open.body)+checksumBytes):
		content := open.encode()
		return chunkOf(content, offset, size), int64(len(content)), true, nil
	case f.last == 0: // the open segment would change between its chunks
		s.mu.Lock()
		s.seal()
		s.unlock()
		return s.chunk(revision, offset, size)
	}
	data, err = s.files.Read(f.name(), offset, make([]byte, min(size, max(f.size-offset, 0))))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, 0, false, nil
	}
	return data, f.size, err == nil, err
}

// fill stores the part of a peer's segment that closes the gap which ends with revision. It reports
// whether that succeeded.
func (s *Store) fill(seg segment, revision uint64) bool {
	s.mu.Lock()
	defer s.unlock()
	after, i := s.mu.floor, s.search(revision)
	if i > 0 {
		after = max(after, s.mu.files[i-1].last)
	}
	if i < len(s.mu.files) && s.mu.files[i].has(revision) {
		return true
	}
	defer s.trim()
	s.noteOutlines(seg)
	seg = seg.within(after, revision)
	return s.makeSpace(seg.span, int64(len(seg.body))) && s.write(seg)
}

// Sync makes all changes that were added so far durable. It blocks on the disk.
func (s *Store) Sync() {
	if s == nil {
		return
	}
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	s.flush()
	s.seal()
	s.writeUnwritten()
	names := s.mu.unsynced
	s.mu.unsynced = nil
	s.unlock()
	if len(names) == 0 {
		return
	}
	if err := s.files.Sync(names); err != nil {
		s.opt.Log.Error("cannot sync the history; a power failure may damage it", "error", err)
		if errs.IsOutOfDescriptors(err) {
			s.mu.Lock()
			defer s.unlock()
			s.mu.unsynced = append(s.mu.unsynced, names...)
		}
	}
}

// nextFile returns the last revision of the first file that ends after the given one, or false.
func (s *Store) nextFile(after uint64) (last uint64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.search(after + 1); i < len(s.mu.files) {
		return s.mu.files[i].last, true
	}
	return 0, false
}
