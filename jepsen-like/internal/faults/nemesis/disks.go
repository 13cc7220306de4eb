package nemesis

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// The names of the disk faults.
const (
	PowerCutName      = "power-cut"
	PowerCutAllName   = "power-cut-all"
	DeadDiskName      = "dead-disk"
	FullDiskName      = "full-disk"
	FailedFlushesName = "failed-flushes"
	SlowDiskName      = "slow-disk"
	HungDiskName      = "hung-disk"
	LongHungDiskName  = "long-hung-disk"
)

// Disks is a cluster in which each node has its own disk.
type Disks interface {
	Nodes
	// SupportsDisk returns an error if disks cannot behave like disk.
	SupportsDisk(disk Disk) error
	// SetDisk sets the behavior of a node's disk until the next call. The zero Disk is healthy;
	// reviving a dead disk requires the node to have exited. A node that exits while its disk fails
	// behaves correctly and is not counted as crashed.
	SetDisk(id string, disk Disk) error
	// Hindered returns the number of disk operations observed to be delayed or failed so far. A
	// node's exit because of its disk counts as one.
	Hindered() uint64
}

// Disk describes the faults of a disk.
type Disk struct {
	// Dead fails every write and discards unsynced data.
	Dead bool
	// Full fails every write that needs space.
	Full bool
	// Hung blocks all writes until the disk is healthy again.
	Hung bool
	// FailedFlushes makes every fsync fail without syncing, and Delay slows every fsync. Both apply
	// to the node's current process only.
	FailedFlushes bool
	Delay         time.Duration
}

// OfDisks returns the disk faults.
func OfDisks(disks Disks) []Nemesis {
	return []Nemesis{
		NewPowerCut(disks), NewPowerCutAll(disks), NewDeadDisk(disks), NewFullDisk(disks),
		NewFailedFlushes(disks), NewSlowDisk(disks), NewHungDisk(disks), NewLongHungDisk(disks),
	}
}

// diskFault is the base of all disk faults.
type diskFault struct {
	identity
	disks Disks
	// before is the result of Hindered when the fault started.
	before uint64
}

func onDisks(name string, disks Disks) diskFault { return diskFault{identity{name, Node}, disks, 0} }

// begin sets the behavior of the nodes' disks at the start of a fault.
func (h *diskFault) begin(disk Disk, ids ...string) error {
	h.before = h.disks.Hindered()
	return h.set(disk, ids...)
}

func (h *diskFault) set(disk Disk, ids ...string) error {
	return each(ids, func(id string) error { return h.disks.SetDisk(id, disk) })
}

// effect describes the fault's effect since begin.
func (h *diskFault) effect() string {
	n := h.disks.Hindered() - h.before
	return effectIf(n > 0, fmt.Sprintf("%d disk operations affected", n))
}

func (h *diskFault) repair(id string) error { return h.disks.SetDisk(id, Disk{}) }

// Heal repairs all disks and starts every stopped node.
func (h *diskFault) Heal() error { return each(h.disks.IDs(), h.restore) }

// restore repairs a node's disk and starts the node if it is stopped.
func (h *diskFault) restore(id string) error {
	if err := h.repair(id); err != nil {
		return err
	}
	return h.disks.Start(id)
}

// restart repairs a node's disk and restarts the node, which may have seen an error without having
// exited yet.
func (h *diskFault) restart(id string) error {
	if err := h.disks.Kill(id); err != nil {
		return err
	}
	return h.restore(id)
}

// PowerCut stops a node together with its disk, so that unsynced data is lost.
type PowerCut struct {
	diskFault
	// ran is set if any target was running.
	ran bool
}

// NewPowerCut returns a new PowerCut.
func NewPowerCut(disks Disks) *PowerCut {
	return &PowerCut{diskFault: onDisks(PowerCutName, disks)}
}

// Available returns nil if disks can fail.
func (p *PowerCut) Available() error { return p.disks.SupportsDisk(Disk{Dead: true}) }

// Start cuts the node's power.
func (p *PowerCut) Start(target Target) (string, error) { return "", p.cut(target.Node) }

// Stop restores the node's power.
func (p *PowerCut) Stop(target Target) (string, error) { return p.powerOn(target.Node) }

func (p *PowerCut) cut(ids ...string) error {
	p.ran = false
	for _, id := range ids {
		p.ran = p.ran || p.disks.Running(id)
	}
	// Fail all disks before killing any node, so that no node can still store a message from
	// another.
	if err := p.set(Disk{Dead: true}, ids...); err != nil {
		return err
	}
	return each(ids, p.disks.Kill)
}

func (p *PowerCut) powerOn(ids ...string) (string, error) {
	err := p.set(Disk{}, ids...)
	if err == nil {
		err = StartTogether(p.disks, ids)
	}
	return effectIf(p.ran, "killed"), err
}

// PowerCutAll cuts the power of all nodes at once. No node can recover unsynced data from a peer,
// so every acknowledged write must have been synced by a quorum.
type PowerCutAll struct{ PowerCut }

// NewPowerCutAll returns a new PowerCutAll.
func NewPowerCutAll(disks Disks) *PowerCutAll {
	return &PowerCutAll{PowerCut{diskFault: onDisks(PowerCutAllName, disks)}}
}

// Start cuts the power of all nodes.
func (p *PowerCutAll) Start(Target) (string, error) { return "", p.cut(p.disks.IDs()...) }

// Stop restores the power of all nodes.
func (p *PowerCutAll) Stop(Target) (string, error) { return p.powerOn(p.disks.IDs()...) }

// Lasts returns a short time: the nodes need the rest of the period to elect a
// leader.
func (p *PowerCutAll) Lasts(period time.Duration) (least, most time.Duration) {
	return 0, period / 5
}

// DeadDisk fails every write of a node, and then restores the disk with only its synced data. The
// node must exit and must not acknowledge anything as stored. Reads of a real disk fail too, but
// mapped pages may remain in memory.
type DeadDisk struct{ diskFault }

// NewDeadDisk returns a new DeadDisk.
func NewDeadDisk(disks Disks) *DeadDisk { return &DeadDisk{onDisks(DeadDiskName, disks)} }

// Available returns nil if disks can fail.
func (d *DeadDisk) Available() error { return d.disks.SupportsDisk(Disk{Dead: true}) }

// Start makes the disk fail.
func (d *DeadDisk) Start(target Target) (string, error) {
	return "", d.begin(Disk{Dead: true}, target.Node)
}

// Stop restores the disk and restarts the node.
func (d *DeadDisk) Stop(target Target) (string, error) {
	return d.effect(), d.restart(target.Node)
}

// FullDisk fills a node's disk. The node waits for free space if it notices in time, and exits if a
// write fails first.
type FullDisk struct {
	diskFault
	// ran is set if the target was running.
	ran bool
}

// NewFullDisk returns a new FullDisk.
func NewFullDisk(disks Disks) *FullDisk {
	return &FullDisk{diskFault: onDisks(FullDiskName, disks)}
}

// Available returns nil if disks can be filled.
func (f *FullDisk) Available() error { return f.disks.SupportsDisk(Disk{Full: true}) }

// Lasts returns up to four periods, because a node may need no space in a shorter time.
func (f *FullDisk) Lasts(period time.Duration) (least, most time.Duration) {
	return period, 4 * period
}

// Start fills the disk.
func (f *FullDisk) Start(target Target) (string, error) {
	f.ran = f.disks.Running(target.Node)
	return "", f.begin(Disk{Full: true}, target.Node)
}

// Stop frees the space and restarts the node. A node that kept running has tolerated the fault.
func (f *FullDisk) Stop(target Target) (string, error) {
	effect := cmp.Or(f.effect(), effectIf(f.ran, "tolerated"))
	return effect, f.restart(target.Node)
}

// FailedFlushes fails every fsync on one node or on all, and then cuts their power. A node that
// ignored the error, or retried on the same file, loses data that it acknowledged.
type FailedFlushes struct {
	PowerCut
	// hit are the targets of the current fault.
	hit []string
}

// NewFailedFlushes returns a new FailedFlushes.
func NewFailedFlushes(disks Disks) *FailedFlushes {
	return &FailedFlushes{diskFault: onDisks(FailedFlushesName, disks)}
}

// Available returns nil if fsync can fail and power can be cut.
func (f *FailedFlushes) Available() error {
	return f.disks.SupportsDisk(Disk{FailedFlushes: true, Dead: true})
}

// Start makes fsync fail.
func (f *FailedFlushes) Start(target Target) (string, error) {
	f.hit = []string{target.Node}
	if target.Random.IntN(2) == 0 {
		f.hit = f.disks.IDs()
	}
	return "on " + strings.Join(f.hit, ","), f.begin(Disk{FailedFlushes: true}, f.hit...)
}

// Stop cuts and restores the nodes' power. No fsync may succeed before the cut, because it would
// hide the data loss.
func (f *FailedFlushes) Stop(Target) (string, error) {
	if err := f.cut(f.hit...); err != nil {
		return "", err
	}
	effect := f.effect()
	_, err := f.powerOn(f.hit...)
	return effect, err
}

// SlowDisk delays each fsync of a node by 8 to 512 ms, which at the upper end makes the node miss
// elections.
type SlowDisk struct{ diskFault }

// NewSlowDisk returns a new SlowDisk.
func NewSlowDisk(disks Disks) *SlowDisk { return &SlowDisk{onDisks(SlowDiskName, disks)} }

// Available returns nil if disks can be slowed.
func (s *SlowDisk) Available() error { return s.disks.SupportsDisk(Disk{Delay: time.Millisecond}) }

// Lasts returns up to three periods, so that a queue can build up.
func (s *SlowDisk) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 2, 3 * period
}

// Start makes the disk slow.
func (s *SlowDisk) Start(target Target) (string, error) {
	delay := 8 * time.Millisecond << target.Random.IntN(7)
	return fmt.Sprint(delay), s.begin(Disk{Delay: delay}, target.Node)
}

// Stop repairs the disk.
func (s *SlowDisk) Stop(target Target) (string, error) {
	err := s.repair(target.Node)
	return s.effect(), err
}

// HungDisk blocks a node's disk writes for a while. Reads and messages continue, so a leader keeps
// leading but can store nothing.
type HungDisk struct{ diskFault }

// NewHungDisk returns a new HungDisk.
func NewHungDisk(disks Disks) *HungDisk { return &HungDisk{onDisks(HungDiskName, disks)} }

// Available returns nil if disks can hang.
func (h *HungDisk) Available() error { return h.disks.SupportsDisk(Disk{Hung: true}) }

// maxHang stays below a node's disk timeout of 20 s, even if the fault ends late.
const maxHang = 15 * time.Second

// Lasts returns up to three periods, but less than the node's disk timeout. LongHungDisk tests the
// timeout.
func (h *HungDisk) Lasts(period time.Duration) (least, most time.Duration) {
	return min(period/4, maxHang), min(3*period, maxHang)
}

// Start blocks the disk.
func (h *HungDisk) Start(target Target) (string, error) {
	return "", h.begin(Disk{Hung: true}, target.Node)
}

// Stop unblocks the disk, and starts the node in case it timed out.
func (h *HungDisk) Stop(target Target) (string, error) {
	err := h.restore(target.Node)
	return h.effect(), err
}

// LongHungDisk blocks a node's disk for longer than the node's disk timeout of 20 s. The node must
// stop by then, or its followers would never elect another leader.
type LongHungDisk struct{ HungDisk }

// NewLongHungDisk returns a new LongHungDisk.
func NewLongHungDisk(disks Disks) *LongHungDisk {
	return &LongHungDisk{HungDisk{onDisks(LongHungDiskName, disks)}}
}

// Lasts ignores the period, as the node's timeout does. It leaves time to see the others make
// progress.
func (h *LongHungDisk) Lasts(time.Duration) (least, most time.Duration) {
	return 32 * time.Second, 36 * time.Second
}

// Stop unblocks the disk and restarts the node.
func (h *LongHungDisk) Stop(target Target) (string, error) {
	// A process that is blocked on its disk can neither exit nor be killed.
	if err := h.repair(target.Node); err != nil {
		return "", err
	}
	return h.effect(), h.restart(target.Node)
}
