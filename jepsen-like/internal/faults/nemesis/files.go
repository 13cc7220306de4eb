package nemesis

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/files"
)

// The names of the faults that damage files.
const (
	BitFlipsName   = "bit-flips"
	TornTailName   = "torn-tail"
	LostFileName   = "lost-file"
	ReadErrorsName = "read-errors"
)

// Files is a cluster whose stopped nodes' files can be damaged.
type Files interface {
	Services
	// CanDamage returns an error if files cannot be changed.
	CanDamage() error
	// Files returns the sorted, slash-separated paths of the files in a node's data directory.
	Files(id string) ([]string, error)
	// Damage replaces the content of a stopped node's file with the result of change. If change is
	// nil, it removes the file or directory. A node that then refuses to start is not counted as
	// crashed, unless only the history of changes is damaged.
	Damage(id, name string, change func([]byte) []byte) error
	// Repair restores a stopped node's files to their state before the first Damage. It does
	// nothing if the node has opened its directory since, because the node must keep what it
	// acknowledged after that.
	Repair(id string) error
}

// OfFiles returns the faults that damage files.
func OfFiles(files Files) []Nemesis {
	return []Nemesis{NewBitFlips(files), NewTornTail(files), NewLostFile(files)}
}

// fileFault is the base of the faults that stop a node, damage its files and start it again. A node
// that detects the damage must refuse to start, and then gets its original files back. A node that
// starts keeps the damaged files, and the checkers must see any consequence.
type fileFault struct {
	identity
	files Files
	// effect says whether the node refused to start or tolerated the damage. Much of its data is no
	// longer needed.
	effect string
	// changed is set if the file really changed. An empty file cannot be damaged.
	changed bool
}

func onFiles(name string, files Files) fileFault {
	return fileFault{identity: identity{name, Node}, files: files}
}

// Available returns nil if files can be changed.
func (d *fileFault) Available() error { return d.files.CanDamage() }

// Lasts returns a short time, because restarting the node takes time too.
func (d *fileFault) Lasts(period time.Duration) (least, most time.Duration) {
	return period / 4, period / 2
}

// inject kills the node, calls change on a random file, and starts the node. change returns a
// description of the damage.
func (d *fileFault) inject(target Target, change func(file string, random *rand.Rand) (detail string, err error)) (string, error) {
	d.effect, d.changed = "", false
	if err := d.files.Kill(target.Node); err != nil {
		return "", err
	}
	names, err := d.files.Files(target.Node)
	if err != nil || len(names) == 0 {
		return "no files", err
	}
	detail, err := change(drawFile(names, target.Random), target.Random)
	if err != nil {
		return "", err
	}
	opened, err := d.files.Open(target.Node)
	if d.effect = "refused to start"; opened {
		d.effect = effectIf(d.changed, "tolerated")
	}
	return detail, err
}

// drawFile picks a random file, but one of the history at most one time in four. The history has a
// file for each snapshot ever taken, and would otherwise attract nearly all damage.
func drawFile(names []string, random *rand.Rand) string {
	name := names[random.IntN(len(names))]
	others := slices.DeleteFunc(slices.Clone(names), files.InHistory)
	if files.InHistory(name) && len(others) > 0 && random.IntN(4) > 0 {
		return others[random.IntN(len(others))]
	}
	return name
}

// alter damages a file and records whether it changed.
func (d *fileFault) alter(node, file string, change func([]byte) []byte) error {
	return d.files.Damage(node, file, func(content []byte) []byte {
		before := bytes.Clone(content)
		after := change(content)
		d.changed = !bytes.Equal(before, after)
		return after
	})
}

// Stop restores the files of a node that refused to start, and starts it.
func (d *fileFault) Stop(target Target) (string, error) {
	return d.effect, d.restore(target.Node)
}

// Heal does the same for all nodes.
func (d *fileFault) Heal() error { return each(d.files.IDs(), d.restore) }

func (d *fileFault) restore(id string) error {
	if err := d.files.Repair(id); err != nil {
		return err
	}
	return d.files.Start(id)
}

// BitFlips flips 1 to 100 bits in a file of a stopped node. Most of a log file is free space, so a
// single bit seldom matters.
type BitFlips struct{ fileFault }

// NewBitFlips returns a new BitFlips.
func NewBitFlips(files Files) *BitFlips { return &BitFlips{onFiles(BitFlipsName, files)} }

// Start flips bits of a file.
func (b *BitFlips) Start(target Target) (string, error) {
	return b.inject(target, func(file string, random *rand.Rand) (string, error) {
		const most = 100
		count := 1
		if random.IntN(2) == 0 {
			count += random.IntN(most)
		}
		err := b.alter(target.Node, file, func(content []byte) []byte {
			for range count {
				if len(content) > 0 {
					content[random.IntN(len(content))] ^= 1 << random.IntN(8)
				}
			}
			return content
		})
		return fmt.Sprintf("%d bits in %s", count, file), err
	})
}

// TornTail truncates a file of a stopped node, like an interrupted copy.
type TornTail struct{ fileFault }

// NewTornTail returns a new TornTail.
func NewTornTail(files Files) *TornTail { return &TornTail{onFiles(TornTailName, files)} }

// Start truncates a file.
func (t *TornTail) Start(target Target) (string, error) {
	return t.inject(target, func(file string, random *rand.Rand) (detail string, err error) {
		err = t.alter(target.Node, file, func(content []byte) []byte {
			length := random.IntN(len(content) + 1)
			detail = fmt.Sprintf("%s truncated to %d of %d bytes", file, length, len(content))
			return content[:length]
		})
		return detail, err
	})
}

// LostFile removes one top-level file or directory from a stopped node's data directory. It never
// removes everything, because the next node might lose its data before this one has caught up.
type LostFile struct{ fileFault }

// NewLostFile returns a new LostFile.
func NewLostFile(files Files) *LostFile { return &LostFile{onFiles(LostFileName, files)} }

// Start removes a file or directory.
func (l *LostFile) Start(target Target) (string, error) {
	return l.inject(target, func(file string, _ *rand.Rand) (string, error) {
		top, _, _ := strings.Cut(file, "/")
		l.changed = true
		return top, l.files.Damage(target.Node, top, nil)
	})
}

// OpenFiles is a cluster in which a running node's files can be damaged.
type OpenFiles interface {
	Members
	// Victim returns a node that is in neither IDs nor Spares.
	Victim() string
	// Cut truncates all files of a node, so that reads beyond their first pages fail. It fails if
	// the node has not opened them yet.
	Cut(id string) error
}

// OfOpenFiles returns the faults that damage files in use.
func OfOpenFiles(files OpenFiles) []Nemesis { return []Nemesis{NewReadErrors(files)} }

// ReadErrors makes a running member's files unreadable. The member must continue, or exit with an
// error; it must not crash. The fault destroys synced data, so its victim is a non-voter that joins
// for the purpose.
type ReadErrors struct {
	identity
	files OpenFiles
	// joined is set if the victim may be a member, and cut if this fault truncated its files.
	joined, cut bool
}

// NewReadErrors returns a new ReadErrors.
func NewReadErrors(files OpenFiles) *ReadErrors {
	return &ReadErrors{identity: identity{ReadErrorsName, Member}, files: files}
}

// Available returns nil if nodes can join.
func (r *ReadErrors) Available() error { return r.files.CanJoin() }

// Lasts ignores the period, and stays far below the time after which a non-voter could be promoted
// to replace a missing voter.
func (r *ReadErrors) Lasts(time.Duration) (least, most time.Duration) {
	return time.Second / 2, time.Second
}

// Start joins the victim and truncates its files.
func (r *ReadErrors) Start(Target) (string, error) {
	victim := r.files.Victim()
	r.joined, r.cut = true, false
	if err := errors.Join(r.files.Join(victim), r.files.Dismiss(victim)); err != nil {
		return "", err
	}
	r.cut = retry(2*changeTimeout, func() error { return r.files.Cut(victim) })
	return "on " + victim, nil
}

// Stop kills and removes the victim. If the removal fails, Complete retries it.
func (r *ReadErrors) Stop(Target) (string, error) {
	effect := "stopped"
	if r.files.Running(r.files.Victim()) {
		effect = "kept running"
	}
	return effectIf(r.cut, effect), r.leave(changeTimeout)
}

func (r *ReadErrors) leave(timeout time.Duration) error {
	if !r.joined {
		return nil
	}
	victim := r.files.Victim()
	err := r.files.Kill(victim)
	retry(timeout, func() error { return r.files.Remove(victim) })
	return err
}

// Heal does nothing: see Complete.
func (r *ReadErrors) Heal() error { return nil }

// Complete removes the victim again, because its join request may have arrived after the last
// removal.
func (r *ReadErrors) Complete() error { return r.leave(completeTimeout) }
