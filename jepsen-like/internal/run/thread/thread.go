// Package thread runs functions on one operating system thread, for state that Linux keeps per
// thread: namespaces, and the signal that kills a child when its parent exits.
package thread

import "runtime"

// Thread is a thread that no other goroutine uses. It is safe for concurrent use.
type Thread struct {
	tasks chan func()
	done  chan struct{}
}

// Start starts a thread and calls setUp on it. If that fails, the thread exits.
func Start(setUp func() error) (*Thread, error) {
	t := &Thread{tasks: make(chan func()), done: make(chan struct{})}
	go func() {
		defer close(t.done)
		runtime.LockOSThread() // never unlocked, so that the thread exits with the goroutine
		for task := range t.tasks {
			task()
		}
	}()
	if err := t.Do(setUp); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Do calls action on the thread. Calls are serialized.
func (t *Thread) Do(action func() error) error {
	result := make(chan error, 1)
	t.tasks <- func() { result <- action() }
	return <-result
}

// Close ends the thread. No method may be called afterwards.
func (t *Thread) Close() {
	close(t.tasks)
	<-t.done
}
