package nemesis

import "slices"

// UpgradeName is the name of Upgrade.
const UpgradeName = "upgrade"

// downgradeEvery is how many times a node that has the newer program is hit to one at
// which it gets the older one again.
const downgradeEvery = 4

// lastRestarts is how often the last node with the older program is started with that again:
// time for the others to lead beside it.
const lastRestarts = 2

// Releases is what upgrades are made of: services that have two programs. All nodes
// begin with the older one.
type Releases interface {
	Services
	// CanUpgrade returns nil, or why there is one program alone.
	CanUpgrade() error
	// Upgraded reports whether a node has the newer program, and Install says whether
	// it has it from its next start on. One that refuses to go on with the older
	// one gets the newer one by itself.
	Upgraded(id string) bool
	Install(id string, upgraded bool) error
}

// OfReleases returns every nemesis that needs two programs.
func OfReleases(releases Releases) []Nemesis { return []Nemesis{NewUpgrade(releases)} }

// Upgrade ends a node in order and starts it with the newer program, so that nodes of
// both work together until the last one has it. Now and then one goes back, which is
// possible until all have had the newer program at once: what is written after that, the
// older one refuses. Make one with NewUpgrade.
type Upgrade struct {
	operator
	releases Releases
	// back says that the target got the older program, and wentBack that any has: the
	// first one that can does.
	back, wentBack bool
	// kept counts up to lastRestarts.
	kept int
}

// NewUpgrade returns the nemesis.
func NewUpgrade(releases Releases) *Upgrade {
	return &Upgrade{operator: operator{services: releases}, releases: releases}
}

// Name returns UpgradeName.
func (u *Upgrade) Name() string { return UpgradeName }

// Available returns nil where there are two programs, and nodes can be asked to end.
func (u *Upgrade) Available() error {
	if err := u.releases.CanUpgrade(); err != nil {
		return err
	}
	return u.operator.Available()
}

// Start gives the node its program.
func (u *Upgrade) Start(target Target) (string, error) {
	u.ran = u.releases.Running(target.Node)
	u.back = (target.Random.IntN(downgradeEvery) == 0 || !u.wentBack) && u.releases.Upgraded(target.Node)
	u.wentBack = u.wentBack || u.back
	keeps := u.kept < lastRestarts && u.isLast(target.Node)
	if keeps {
		u.kept++
	}
	if err := u.releases.End(target.Node); err != nil {
		return "", err
	}
	if err := u.releases.Install(target.Node, !u.back && !keeps); err != nil {
		return "", err
	}
	_, err := u.releases.Open(target.Node)
	return effectIf(u.back, "downgrade") + effectIf(keeps, "still on the older release"), err
}

// isLast reports whether a node is the only one with the older program.
func (u *Upgrade) isLast(id string) bool {
	return slices.Equal(slices.DeleteFunc(slices.Clone(u.releases.IDs()), u.releases.Upgraded), []string{id})
}

// Stop says what has become of it.
func (u *Upgrade) Stop(target Target) (string, error) {
	effect, err := u.operator.Stop(target)
	if u.back && u.releases.Upgraded(target.Node) {
		effect = "downgrade rejected"
	}
	return effect, err
}

// Heal completes the upgrade: every node runs the newer program then.
func (u *Upgrade) Heal() error {
	return onAll(u.releases, func(id string) error {
		if u.releases.CanUpgrade() != nil || u.releases.Upgraded(id) {
			return u.releases.Start(id)
		}
		if err := u.releases.End(id); err != nil {
			return err
		}
		if err := u.releases.Install(id, true); err != nil {
			return err
		}
		_, err := u.releases.Open(id)
		return err
	})
}
