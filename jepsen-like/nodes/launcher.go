package nodes

import "runtime"

// launcher starts all processes from one locked thread. The kernel kills a child when the thread
// that started it exits, so that thread must outlive all children.
type launcher struct {
	// launches receives the requests. close closes it.
	launches chan func()
	// done is closed when the goroutine has exited.
	done chan struct{}
}

// newLauncher returns a launcher whose thread calls enter first. Its children inherit the
// namespaces that enter selects.
func newLauncher(enter func() error) (*launcher, error) {
	l := &launcher{launches: make(chan func()), done: make(chan struct{})}
	entered := make(chan error)
	go l.run(enter, entered)
	return l, <-entered
}

func (l *launcher) run(enter func() error, entered chan<- error) {
	defer close(l.done)
	// Never unlocked, so that the thread exits with the goroutine.
	runtime.LockOSThread()
	err := enter()
	entered <- err
	if err != nil {
		return
	}
	for launch := range l.launches {
		launch()
	}
}

// start calls start on the launcher's thread.
func (l *launcher) start(start func() error) error {
	started := make(chan error, 1)
	l.launches <- func() { started <- start() }
	return <-started
}

// close stops the thread, which kills its remaining children.
func (l *launcher) close() {
	close(l.launches)
	<-l.done
}
