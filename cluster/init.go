package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/membership/bootstrap"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/setting"
	"example.com/gstate/transport"
)

// Init declares that the cluster which cfg describes is new. It prepares cfg.Dir, or the stores
// that cfg.Tune supplies, so that [Open] may bootstrap that cluster. cfg is the node's usual
// configuration, and the node must not be running. Init contacts no other node.
//
// A node without data cannot tell a first start from a lost disk. Without Init, it therefore
// bootstraps only when all of [Config].Peers are running without data, and never if it is the only
// peer and has a JoinToken or TLS. After Init on any one of the peers, a majority of them is enough.
// A node that finds an existing cluster rejoins that one, even after Init. With a JoinToken, it
// listens for up to 2.5 s for that. The permission ends when the node has become part of a cluster,
// or if its peer list changes.
//
// Call Init once, on an operator's request. A program that calls it at every start would replace a
// lost disk with a second, empty cluster.
//
// The error matches [ErrExists] if the node has data, has found its cluster, or has been prepared
// already. It matches [ErrInvalid] if cfg is invalid, or sets Join, Discover, Mirror, Dev or
// NoBootstrap. Init can also return the errors with which Open rejects a data directory, such as [ErrInUse].
func Init(cfg Config) error {
	err := cmp.Or(cfg.checkInit(), cfg.Validate())
	if err != nil {
		return err
	}
	o := newOpener(newNode(cfg.withDefaults()), protocol.KnownLevel)
	err = errors.Join(o.survivingGoexit(o.initialize), o.tasks.Stop())
	if err != nil {
		return fmt.Errorf("initializing member %q: %w", cfg.ID, err)
	}
	return nil
}

// checkInit rejects a configuration whose next start Init would not affect.
func (c Config) checkInit() error {
	var p setting.Problems
	p.AddIf(c.Dev, "{Dev} starts a cluster by itself")
	p.AddIf(c.joins() || c.Mirror, "a node that joins, or a mirror, starts no cluster; initialize a node that is in {Peers}")
	p.AddIf(c.NoBootstrap, "{NoBootstrap} forbids a new cluster; unset it")
	if len(p) == 0 {
		return nil
	}
	return fmt.Errorf("%w configuration: %w", ErrInvalid, p)
}

// initialize opens the storage and, if that is empty, records the permission to bootstrap.
func (o *opener) initialize() error {
	identity, err := o.openStorage(o.tunedEngine())
	if err != nil {
		return err
	}
	tookPart, logErr := o.stores.TookPart()
	found, stableErr := bootstrap.FoundCluster(o.stores)
	switch {
	case logErr != nil || stableErr != nil:
		return cmp.Or(logErr, stableErr)
	case tookPart || o.stores.SnapshotIndex() > 0:
		return notEmptyError("it has the data of a cluster; start it as usual, or choose an empty data directory")
	case found || identity.Rejoins:
		return notEmptyError("it has found its cluster, and waits to be readmitted; if that cluster is gone for good, move the data directory aside")
	case identity.Initialized:
		return notEmptyError("it has been prepared already; start it as usual")
	}
	return datadir.NewIdentityStore(identity, o.cfg.Dir, o.stores.Stable()).Update(func(i *datadir.Identity) { i.Initialized = true })
}

// notEmptyError matches ErrExists, without that error's text about an item.
type notEmptyError string

func (e notEmptyError) Error() string { return string(e) }
func (notEmptyError) Unwrap() error   { return ErrExists }

// needsInit reports whether a node that is its only peer needs Init to bootstrap. A join token or TLS
// shows that the node is meant to have other members, which it does not know after losing its disk.
func (c Config) needsInit() bool {
	_, secure := c.Network.(transport.TLS)
	return secure || c.JoinToken != ""
}
