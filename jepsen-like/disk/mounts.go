package disk

import (
	"errors"
	"fmt"
	"runtime"
)

// ErrUnavailable is matched by the error for a feature that this machine lacks or this user may not
// use.
var ErrUnavailable = errors.New("not available on this machine")

// Room is a private mount namespace for disks. They are visible only to functions passed to Do and
// to processes started after Enter. The kernel unmounts them when the last of those exits. A Room
// is safe for concurrent use. Create one with NewRoom.
type Room struct {
	space *namespace
	// tasks receives the functions to run in the namespace. Close closes it.
	tasks chan task
	// done is closed when the goroutine has exited.
	done chan struct{}
}

type task struct {
	action func() error
	result chan error
}

// NewRoom creates an empty mount namespace. The error matches ErrUnavailable if the machine does
// not allow it.
func NewRoom() (*Room, error) {
	r := &Room{tasks: make(chan task), done: make(chan struct{})}
	made := make(chan error)
	go r.run(made)
	if err := <-made; err != nil {
		return nil, fmt.Errorf("%w: creating a mount namespace: %w", ErrUnavailable, err)
	}
	return r, nil
}

func (r *Room) run(made chan<- error) {
	defer close(r.done)
	// Never unlocked: the thread is in the namespace, and must exit with the goroutine.
	runtime.LockOSThread()
	var err error
	r.space, err = newNamespace()
	made <- err
	if err != nil {
		return
	}
	for t := range r.tasks {
		t.result <- t.action()
	}
}

// Do calls action on a thread that sees the disks. Calls are serialized.
func (r *Room) Do(action func() error) error {
	t := task{action, make(chan error, 1)}
	r.tasks <- t
	return <-t.result
}

// Enter makes the disks visible to the calling goroutine and the processes that it starts. The
// goroutine must stay locked to its thread until it exits.
func (r *Room) Enter() error { return r.space.enter() }

// Close releases the namespace. Its disks must be closed first, and no method may be called
// afterwards.
func (r *Room) Close() error {
	close(r.tasks)
	<-r.done
	return r.space.close()
}
