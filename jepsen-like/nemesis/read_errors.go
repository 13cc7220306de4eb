package nemesis

import (
	"errors"
	"time"
)

// ReadErrorsName is the name of ReadErrors.
const ReadErrorsName = "read-errors"

// OpenFiles is what faults of a running node's files are made of.
type OpenFiles interface {
	Members
	// Victim returns the id of a node that is neither among those of IDs nor of Spares.
	Victim() string
	// Cut cuts all files of a node short, so that reads beyond their first pages fail. The
	// error says that the node has not opened them, or not yet.
	Cut(id string) error
}

// OfOpenFiles returns every nemesis that damages files while they are used.
func OfOpenFiles(files OpenFiles) []Nemesis { return []Nemesis{NewReadErrors(files)} }

// ReadErrors makes the files of a running member unreadable. It must go on, or stop and say
// why: its process must not crash. What it had flushed is lost by that, so it is one that joins
// for the purpose and never gets a vote. Make one with NewReadErrors.
type ReadErrors struct {
	files OpenFiles
	// joined says that the victim may be a member, and cut that it was hit this time.
	joined, cut bool
}

// NewReadErrors returns the nemesis.
func NewReadErrors(files OpenFiles) *ReadErrors { return &ReadErrors{files: files} }

// Name returns ReadErrorsName.
func (r *ReadErrors) Name() string { return ReadErrorsName }

// Kind returns Member.
func (r *ReadErrors) Kind() Kind { return Member }

// Available returns nil where nodes can join.
func (r *ReadErrors) Available() error { return r.files.CanJoin() }

// Lasts returns far less than a member waits for a vote that is missing, whatever the period.
func (r *ReadErrors) Lasts(time.Duration) (least, most time.Duration) {
	return time.Second / 2, time.Second
}

// Start lets the victim join, and cuts its files.
func (r *ReadErrors) Start(Target) (string, error) {
	victim := r.files.Victim()
	r.joined, r.cut = true, false
	if err := errors.Join(r.files.Join(victim), r.files.Dismiss(victim)); err != nil {
		return "", err
	}
	r.cut = insist(2*changeTimeout, func() error { return r.files.Cut(victim) })
	return "on " + victim, nil
}

// Stop ends the victim, and removes it, now or in the end.
func (r *ReadErrors) Stop(Target) (string, error) {
	effect := "stopped"
	if r.files.Running(r.files.Victim()) {
		effect = "went on"
	}
	return effectIf(r.cut, effect), r.leave(changeTimeout)
}

func (r *ReadErrors) leave(timeout time.Duration) error {
	if !r.joined {
		return nil
	}
	victim := r.files.Victim()
	err := r.files.Kill(victim)
	insist(timeout, func() error { return r.files.Remove(victim) })
	return err
}

// Heal does nothing: see Complete.
func (r *ReadErrors) Heal() error { return nil }

// Complete removes the victim once more: its wish to join may have come after the last removal.
func (r *ReadErrors) Complete() error { return r.leave(completeTimeout) }
