package disk

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// ErrNotBuilt means that the binary was built without the overlay.
var ErrNotBuilt = errors.New("built without the overlay that models disks")

// Disk is a directory whose files are on a simulated disk. It is safe for concurrent use. Create
// one with Open.
type Disk struct {
	root string
	// aside is a sibling directory on the same file system. It keeps removed and replaced files,
	// and hard links to changed ones.
	aside string

	mu struct {
		sync.Mutex
		random *rand.Rand
		faults faults
		// affected counts the operations that failed or were delayed.
		affected uint64
		// off is true from Cut to Restore. Handles of earlier generations belong to a process that
		// lost power.
		off        bool
		generation int
		open       []*file
		inodes     []*inode
		names      names
		asides     int
		lost       Lost
	}
}

// disks are the open disks.
var disks struct {
	sync.Mutex
	open []*Disk
}

// Open simulates the disk under an existing directory until Close. The directory must not be the
// working directory, and its name plus ".aside" must be unused. Its present content counts as
// synced, and the seed decides what a power cut loses. Without the overlay, Open returns
// ErrNotBuilt.
func Open(root string, seed uint64) (*Disk, error) {
	if err := hooked(); err != nil {
		return nil, err
	}
	return open(root, seed)
}

func open(root string, seed uint64) (*Disk, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	d := &Disk{root: root, aside: root + ".aside"}
	d.mu.random = rand.New(rand.NewPCG(seed, 0))
	if err := os.Mkdir(d.aside, 0o700); err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	disks.Lock()
	defer disks.Unlock()
	disks.open = append(disks.open, d)
	return d, nil
}

// Close ends the simulation and leaves the files as they are.
func (d *Disk) Close() error {
	disks.Lock()
	disks.open = slices.DeleteFunc(disks.open, func(other *Disk) bool { return other == d })
	disks.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	var problems []error
	for _, in := range d.mu.inodes {
		problems = append(problems, in.close())
	}
	d.mu.inodes = nil
	return errors.Join(append(problems, os.RemoveAll(d.aside))...)
}

// find returns the disk that has a name, or nil.
func find(name string) *Disk {
	disks.Lock()
	defer disks.Unlock()
	if len(disks.open) == 0 {
		return nil
	}
	path, err := filepath.Abs(name)
	if err != nil {
		return nil
	}
	for _, d := range disks.open {
		if path == d.root || strings.HasPrefix(path, d.root+string(filepath.Separator)) {
			return d
		}
	}
	return nil
}

// findOpen returns the open file that has the descriptor, or nil.
func findOpen(descriptor uintptr) *file {
	disks.Lock()
	defer disks.Unlock()
	for _, d := range disks.open {
		d.mu.Lock()
		at := slices.IndexFunc(d.mu.open, func(f *file) bool { return f.handle.Fd() == descriptor })
		if at >= 0 {
			defer d.mu.Unlock()
			return d.mu.open[at]
		}
		d.mu.Unlock()
	}
	return nil
}

// nextAside returns an unused name in d.aside. d.mu is held.
func (d *Disk) nextAside() string {
	d.mu.asides++
	return filepath.Join(d.aside, fmt.Sprint(d.mu.asides))
}
