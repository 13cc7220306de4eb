package nemesis

import (
	"slices"
	"time"
)

// The names of the faults that shut nodes down gracefully.
const (
	RestartName        = "restart"
	RollingRestartName = "rolling-restart"
	SuccessionName     = "succession"
	UpgradeName        = "upgrade"
)

// Services is a cluster whose nodes can shut down gracefully and whose startup can be awaited.
type Services interface {
	Nodes
	// CanEnd returns an error if nodes cannot shut down gracefully.
	CanEnd() error
	// End shuts a node down gracefully and waits for its exit.
	End(id string) error
	// Succeed asks a node to shut down and starts its next process at once. That process may find
	// the data directory locked and the addresses in use, and its exit is then not a crash.
	Succeed(id string) error
	// Open starts a node and waits until it has opened its data directory or refused to.
	Open(id string) (opened bool, err error)
}

// OfServices returns the faults that shut nodes down gracefully.
func OfServices(services Services) []Nemesis {
	return []Nemesis{NewRestart(services), NewRollingRestart(services), NewSuccession(services)}
}

// IsOrderly reports whether the named fault affects only one voter at a time and costs at most one
// election.
func IsOrderly(name string) bool {
	return slices.Contains([]string{RestartName, UpgradeName, DemotionName, NoShowsName}, name)
}

// shutdownFault is the base of the faults that start with a graceful shutdown.
type shutdownFault struct {
	identity
	services Services
	// ran is set if the target was running.
	ran bool
}

func shuttingDown(name string, services Services) shutdownFault {
	return shutdownFault{identity: identity{name, Node}, services: services}
}

// Available returns nil if nodes can shut down gracefully.
func (o *shutdownFault) Available() error { return o.services.CanEnd() }

// Lasts returns a short time, because the shutdown and the start take time too.
func (o *shutdownFault) Lasts(period time.Duration) (least, most time.Duration) {
	return 0, period / 2
}

// Stop starts the node, if it is still stopped.
func (o *shutdownFault) Stop(target Target) (string, error) {
	return effectIf(o.ran, "shut down gracefully"), o.services.Start(target.Node)
}

// Heal starts every node that is not running.
func (o *shutdownFault) Heal() error { return each(o.services.IDs(), o.services.Start) }

// Restart shuts a node down gracefully under load and restarts it. A leader transfers its
// leadership, and pending requests get responses.
type Restart struct{ shutdownFault }

// NewRestart returns a new Restart.
func NewRestart(services Services) *Restart { return &Restart{shuttingDown(RestartName, services)} }

// Start shuts the node down.
func (r *Restart) Start(target Target) (string, error) {
	r.ran = r.services.Running(target.Node)
	return "", r.services.End(target.Node)
}

// RollingRestart gracefully restarts each node in turn, as a deployment does.
type RollingRestart struct{ shutdownFault }

// NewRollingRestart returns a new RollingRestart.
func NewRollingRestart(services Services) *RollingRestart {
	return &RollingRestart{shuttingDown(RollingRestartName, services)}
}

// Start restarts the nodes. Like an operator, it stops at a node that does not come back. The run
// reports that node's exit as a crash.
func (r *RollingRestart) Start(target Target) (string, error) {
	r.ran = r.services.Running(target.Node)
	for _, id := range r.services.IDs() {
		if err := r.services.End(id); err != nil {
			return "", err
		}
		opened, err := r.services.Open(id)
		if err != nil {
			return "", err
		}
		if !opened {
			return id + " did not restart", nil
		}
	}
	return "", nil
}

// Succession starts a node while its previous process is still shutting down, as a service manager
// might that lost track of it. The data directory is locked and the addresses are in use. Two
// processes must never share a directory.
type Succession struct{ shutdownFault }

// NewSuccession returns a new Succession.
func NewSuccession(services Services) *Succession {
	return &Succession{shuttingDown(SuccessionName, services)}
}

// Start asks the node to shut down and starts its next process.
func (s *Succession) Start(target Target) (string, error) {
	s.ran = s.services.Running(target.Node)
	return "", s.services.Succeed(target.Node)
}

// Stop starts the node if the new process gave up.
func (s *Succession) Stop(target Target) (string, error) {
	_, err := s.services.Open(target.Node)
	if err == nil {
		err = s.services.Start(target.Node)
	}
	return effectIf(s.ran, "processes overlapped"), err
}

// One in downgradeEvery faults on an upgraded node downgrades it.
const downgradeEvery = 4

// lastRestarts is how often the last node with the older release is restarted without an upgrade,
// which gives the upgraded nodes time to lead a mixed cluster.
const lastRestarts = 2

// Releases is a cluster with an older and a newer binary. All nodes start with the older one.
type Releases interface {
	Services
	// CanUpgrade returns an error if there is only one binary.
	CanUpgrade() error
	// Upgraded reports whether a node has the newer binary, and Install selects the binary for its
	// next start. A node whose older binary refuses to run is upgraded automatically.
	Upgraded(id string) bool
	Install(id string, upgraded bool) error
}

// OfReleases returns the faults that need two releases.
func OfReleases(releases Releases) []Nemesis { return []Nemesis{NewUpgrade(releases)} }

// Upgrade gracefully restarts a node with the newer binary, so that both releases work together
// until the last node is upgraded. Sometimes it downgrades a node instead. That must work until all
// nodes have run the newer binary at once; the older one rejects what is written after that.
type Upgrade struct {
	shutdownFault
	releases Releases
	// back is set if this fault downgraded its target, and wentBack if any has. The first possible
	// downgrade always happens.
	back, wentBack bool
	// kept counts up to lastRestarts.
	kept int
}

// NewUpgrade returns a new Upgrade.
func NewUpgrade(releases Releases) *Upgrade {
	return &Upgrade{shutdownFault: shuttingDown(UpgradeName, releases), releases: releases}
}

// Available returns nil if there are two binaries and nodes can shut down gracefully.
func (u *Upgrade) Available() error {
	if err := u.releases.CanUpgrade(); err != nil {
		return err
	}
	return u.shutdownFault.Available()
}

// Start restarts the node with the chosen binary.
func (u *Upgrade) Start(target Target) (string, error) {
	u.ran = u.releases.Running(target.Node)
	u.back = (target.Random.IntN(downgradeEvery) == 0 || !u.wentBack) && u.releases.Upgraded(target.Node)
	u.wentBack = u.wentBack || u.back
	keeps := u.kept < lastRestarts && u.isLast(target.Node)
	if keeps {
		u.kept++
	}
	err := u.restart(target.Node, !u.back && !keeps)
	return effectIf(u.back, "downgrade") + effectIf(keeps, "still on the older release"), err
}

// isLast reports whether id is the only node with the older binary.
func (u *Upgrade) isLast(id string) bool {
	return slices.Equal(slices.DeleteFunc(slices.Clone(u.releases.IDs()), u.releases.Upgraded), []string{id})
}

// Stop starts the node if necessary, and reports whether a downgrade was rejected.
func (u *Upgrade) Stop(target Target) (string, error) {
	effect, err := u.shutdownFault.Stop(target)
	if u.back && u.releases.Upgraded(target.Node) {
		effect = "downgrade rejected"
	}
	return effect, err
}

// Heal upgrades all remaining nodes.
func (u *Upgrade) Heal() error {
	return each(u.releases.IDs(), func(id string) error {
		if u.releases.CanUpgrade() != nil || u.releases.Upgraded(id) {
			return u.releases.Start(id)
		}
		return u.restart(id, true)
	})
}

// restart shuts a node down and starts it with the chosen binary.
func (u *Upgrade) restart(id string, upgraded bool) error {
	if err := u.releases.End(id); err != nil {
		return err
	}
	if err := u.releases.Install(id, upgraded); err != nil {
		return err
	}
	_, err := u.releases.Open(id)
	return err
}
