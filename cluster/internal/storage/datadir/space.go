package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/errtext"
)

// A failed disk write is fatal, because the state on disk is then unknown. Three
// free-space thresholds prevent it. Below Config.DiskLow the node logs a warning.
// Below Config.DiskFull it no longer counts toward the quorum that producers need, but
// still stores entries, so that a full cluster can be drained. Below the floor, half of
// DiskFull, it transfers leadership and rejects writes, entries and snapshots until
// space is freed. It still votes and serves local reads.
//
// The node does the same if its log is deleted or replaced, because writes to the open file
// would succeed but be lost at the next start. It does not stop, because its memory
// may hold the last copy of the state.

// ErrDiskFull is the error of Space.Err below the floor.
var ErrDiskFull = errors.New("this member's " + errtext.DiskFull + "; it stores nothing until space is freed")

// SpaceOptions configures a Space.
type SpaceOptions struct {
	Dir string
	// LogPath is the path of the Raft log, or empty if the log is not in the data directory.
	LogPath string
	// Low and Full are Config.DiskLow and Config.DiskFull.
	Low, Full uint64
	// Measure returns the free space in a directory. It is FreeBytes except in tests.
	Measure func(dir string) (free uint64, ok bool)
	Log     hclog.Logger
}

// Space tracks whether the data directory can store entries.
type Space struct {
	opt SpaceOptions
	log FileChecker
	// detached is the last error of CheckLog, or nil.
	detached atomic.Pointer[error]
	// overdue counts the comparisons that are still running after checkTimeout.
	overdue atomic.Int64
	// free is in bytes, or 0 if unknown.
	free                           atomic.Uint64
	low, full, belowFloor, logGone atomic.Bool
}

// NewSpace returns a Space that reports no problem until Refresh is called.
func NewSpace(opt SpaceOptions) *Space { return &Space{opt: opt} }

// LogOpened makes s watch the files of the open log, unless log is nil. It must be called before any other check.
func (s *Space) LogOpened(log FileChecker) { s.log = log }

// checkTimeout limits the wait for a comparison, because looking up a path can hang on a network volume.
// The caller must go on to its write, which is what detects a hung disk.
const checkTimeout = time.Second

// CheckLog compares the log's open files with their paths, and returns the reason that they differ, or nil.
// It is called before each write, because files can be replaced between two calls of Refresh.
// While a comparison is overdue, it returns the previous result.
func (s *Space) CheckLog() error {
	if s.log != nil && s.overdue.Load() == 0 {
		result := make(chan error, 1)
		go func() { result <- s.compare() }()
		timeout := time.NewTimer(checkTimeout)
		defer timeout.Stop()
		select {
		case err := <-result:
			return err
		case <-timeout.C:
		}
		s.overdue.Add(1)
		go func() { // both goroutines exit when the disk responds
			<-result
			s.overdue.Add(-1)
		}()
	}
	if detached := s.detached.Load(); detached != nil {
		return *detached
	}
	return nil
}

// compare is CheckLog without a timeout.
func (s *Space) compare() error {
	if err := s.log.CheckFiles(); err != nil {
		s.detached.Store(new(err))
		return err
	}
	s.detached.Store(nil)
	return nil
}

// Check is like Err, but calls CheckLog first.
func (s *Space) Check() error { return cmp.Or(s.CheckLog(), s.Err()) }

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// Free returns the free space in bytes, or 0 if it is unknown, and whether it is low.
func (s *Space) Free() (bytes uint64, low bool) { return s.free.Load(), s.low.Load() }

// Full reports whether the free space is below Config.DiskFull.
func (s *Space) Full() bool { return s.full.Load() }

// CanSpare reports whether the disk would be neither low nor full with the given bytes less than at the last Refresh.
func (s *Space) CanSpare(bytes uint64) bool {
	free, low := s.Free()
	return !low && (free == 0 || free >= max(s.opt.Low, s.opt.Full)+bytes)
}

// Floor returns the free space below which this member stores nothing.
func (s *Space) Floor() uint64 { return s.opt.Full / 2 }

// Shortage measures by how many bytes the free space is below the low threshold, or returns 0.
func (s *Space) Shortage() int64 { return s.shortOf(s.opt.Low) }

// ShortageFor measures how many bytes must be freed so that a file of the given size leaves the log its
// space. That is never more than the Shortage after the file is written, even if Full exceeds Low.
func (s *Space) ShortageFor(bytes int64) int64 {
	return s.shortOf(min(s.reserved(), s.opt.Low) + uint64(bytes))
}

func (s *Space) shortOf(wanted uint64) int64 {
	if free, ok := s.opt.Measure(s.opt.Dir); ok && free < wanted {
		return int64(min(wanted-free, math.MaxInt64))
	}
	return 0
}

// reserved returns the free space that only the log may use; see CheckSnapshot.
func (s *Space) reserved() uint64 { return s.opt.Full - s.Floor()/2 }

// Err returns the reason that this member cannot store entries, or nil.
func (s *Space) Err() error {
	switch detached := s.detached.Load(); {
	case detached != nil:
		return *detached
	case s.logGone.Load():
		return errLogRemoved
	case s.belowFloor.Load():
		return ErrDiskFull
	}
	return nil
}

// Refresh examines the directory, logs when the free space crosses the low threshold, and
// returns Err.
func (s *Space) Refresh() error {
	if s.opt.LogPath != "" {
		s.logGone.Store(isMissing(s.opt.LogPath))
	}
	_ = s.CheckLog() // Err reports it
	free, ok := s.opt.Measure(s.opt.Dir)
	if !ok {
		return s.Err()
	}
	low := free < s.opt.Low
	s.free.Store(free)
	s.belowFloor.Store(free < s.Floor())
	if full := free < s.opt.Full; s.full.Swap(full) != full && full {
		s.opt.Log.Warn("disk is full; unless a quorum has space, only removals and coordination are accepted", "folder", s.opt.Dir, "free_bytes", free, "limit", s.opt.Full, "floor", s.Floor())
	}
	switch was := s.low.Swap(low); {
	case low && !was:
		s.opt.Log.Warn("disk space is low; this member drops its history, and will reject writes when the disk is full", "folder", s.opt.Dir, "free_bytes", free, "limit", s.opt.Low)
	case was && !low:
		s.opt.Log.Info("disk space has recovered", "folder", s.opt.Dir, "free_bytes", free)
	}
	return s.Err()
}

// CheckSnapshot returns an error if a snapshot that grows by the given bytes would use the space
// reserved for the log. A snapshot may use half of the space between DiskFull and the floor, because
// only a snapshot turns removals into free space.
func (s *Space) CheckSnapshot(bytes uint64) error {
	reserved := s.reserved()
	if free, ok := s.opt.Measure(s.opt.Dir); ok && free < reserved+bytes {
		return fmt.Errorf("not enough disk space for the snapshot: %d bytes are free, and %d are reserved for the log", free, reserved)
	}
	return nil
}
