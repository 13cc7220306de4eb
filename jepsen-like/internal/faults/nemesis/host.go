package nemesis

import (
	"errors"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
)

// The names of the faults of a node's host.
const (
	StalledLogName    = "stalled-log"
	ClosedLogName     = "closed-log"
	NoDescriptorsName = "no-descriptors"
)

// IsOfHost reports whether the named fault is run-queue or one of OfHosts. These run only if they are named, because
// older releases do not survive them, and because a closed log loses the lines that explain a finding.
func IsOfHost(name string) bool {
	return name == StalledLogName || name == ClosedLogName || name == NoDescriptorsName || name == runqueue.FaultName
}

// LogReader is the state of the program that reads a node's output.
type LogReader int

// The states of a LogReader.
const (
	Reading LogReader = iota
	Stalled
	Exited
)

// Hosts is a cluster whose nodes depend on a log collector and on a limit of file descriptors.
type Hosts interface {
	Nodes
	// CanBreakHosts returns an error if SetLog and DenyDescriptors do not work.
	CanBreakHosts() error
	// SetLog sets the state of the reader of a node's output. It also applies to later processes.
	SetLog(id string, reader LogReader) error
	// DenyDescriptors sets whether the node's current process is refused new file descriptors.
	DenyDescriptors(id string, deny bool) error
}

// OfHosts returns the faults of the nodes' hosts.
func OfHosts(hosts Hosts) []Nemesis {
	ofLog := func(name string, broken LogReader, effect string) Nemesis {
		return &hostFault{identity: identity{name, Log}, hosts: hosts, effect: effect, set: func(id string, on bool) error {
			if on {
				return hosts.SetLog(id, broken)
			}
			return hosts.SetLog(id, Reading)
		}}
	}
	return []Nemesis{
		ofLog(StalledLogName, Stalled, "output blocked"),
		ofLog(ClosedLogName, Exited, "output closed"),
		&hostFault{identity: identity{NoDescriptorsName, Node}, hosts: hosts, effect: "descriptors denied", set: hosts.DenyDescriptors, restarts: true},
	}
}

// hostFault is a condition of a host that set turns on and off.
type hostFault struct {
	identity
	hosts  Hosts
	set    func(id string, on bool) error
	effect string
	// restarts is set for a fault of kind Node, which must leave its target running.
	restarts bool
	// ran is set if the target was running.
	ran bool
}

// Available returns nil if the hosts can be broken.
func (h *hostFault) Available() error { return h.hosts.CanBreakHosts() }

// Start turns the condition on.
func (h *hostFault) Start(target Target) (string, error) {
	h.ran = h.hosts.Running(target.Node)
	return "", h.set(target.Node, true)
}

// Stop turns the condition off.
func (h *hostFault) Stop(target Target) (string, error) {
	return effectIf(h.ran, h.effect), h.undo(target.Node)
}

// Heal turns the condition off on all hosts.
func (h *hostFault) Heal() error { return each(h.hosts.IDs(), h.undo) }

func (h *hostFault) undo(id string) error {
	err := h.set(id, false)
	if h.restarts {
		err = errors.Join(err, h.hosts.Start(id))
	}
	return err
}
