package disk

import "errors"

// Lost counts what a power cut lost.
type Lost struct {
	// The numbers of unsynced sectors, name changes and size changes that were lost.
	Sectors, Names, Sizes int
}

// Cut cuts the power. All calls fail until Restore, and those on files that are now open fail
// forever. The files still look unchanged, so that a process that has mapped them can be stopped
// before Restore.
func (d *Disk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.off {
		return
	}
	d.mu.off = true
	d.mu.generation++
	d.endStall()
}

// Restore restores the power after Cut and returns what was lost. A random part of the unsynced
// changes survives: any sectors of each file, and the oldest name changes. No process may have the
// files open or mapped, because changing a mapped file crashes its readers.
func (d *Disk) Restore() (Lost, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.mu.off {
		return Lost{}, nil
	}
	d.mu.lost = Lost{}
	problems := []error{}
	for _, in := range d.mu.inodes {
		problems = append(problems, d.revert(in))
	}
	problems = append(problems, d.forgetNames())
	d.mu.inodes = nil
	d.mu.off = false
	return d.mu.lost, errors.Join(problems...)
}

// revert undoes a random share of a file's unsynced changes, and forgets the file. The share is
// chosen per file.
func (d *Disk) revert(in *inode) error {
	kept := d.mu.random.Float64()
	lost, err := in.revert(func() bool { return d.mu.random.Float64() < kept })
	d.mu.lost.Sectors += lost.Sectors
	d.mu.lost.Sizes += lost.Sizes
	return errors.Join(err, in.close())
}

// forgetNames undoes a random number of the newest unsynced name changes. File systems write those
// in order.
func (d *Disk) forgetNames() error {
	unsynced := d.mu.names.unsynced
	kept := d.mu.random.IntN(len(unsynced) + 1)
	var problems []error
	for i := len(unsynced) - 1; i >= kept; i-- {
		problems = append(problems, unsynced[i].undo())
		d.mu.lost.Names++
	}
	d.commit(d.mu.names.synced + len(unsynced))
	return errors.Join(problems...)
}
