package bootid

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
)

// Keeper gets a member its identity.
type Keeper struct {
	component.Env
	Store *Store
	Raft  *raft.Raft
}

// Establish gives a new cluster its identity, or completes the attempt of an earlier leader. A new
// leader calls it after its barrier, and before it serves reads and writes.
func (k *Keeper) Establish() error {
	switch last := k.Store.applied.Load(); {
	case last != nil && last.step == proposes:
		return k.confirm(last.identity)
	case k.Applied.State().Index <= storage.BootstrapIndex:
		return k.create("-" + strconv.FormatInt(time.Now().UnixMilli(), timeBase))
	}
	return nil
}

// timeBase is the base of the Unix time in milliseconds with which an identity ends.
const timeBase = 36

// Created returns when the cluster with an identity was bootstrapped, by its first leader's clock.
// It returns the zero time if a release before feature level 5 bootstrapped it.
func Created(identity string) time.Time {
	_, suffix, _ := strings.Cut(identity, "-")
	millis, err := strconv.ParseInt(suffix, timeBase, 64)
	if err != nil || strings.HasSuffix(identity, upgradedSuffix) {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

func (k *Keeper) create(suffix string) error {
	identity := strings.ToLower(rand.Text()) + suffix
	if err := k.Raft.Apply(entry{proposes, identity}.encode(), 0).Error(); err != nil {
		return err
	}
	return k.confirm(identity)
}

func (k *Keeper) confirm(identity string) error {
	if err := k.Store.Adopt(identity); err != nil {
		if errors.Is(err, errs.ErrWrongIdentity) { // otherwise this node would lead forever and serve nothing
			k.Tasks.Fail(fmt.Errorf("the log has lost committed entries, which can happen if disks ignore flushes: %w", err))
		}
		return err
	}
	return k.Raft.Apply(entry{confirms, identity}.encode(), 0).Error()
}

// Acquire runs until this member has an identity or ctx is done. It matters to a member whose
// data directory is from a release before v0.3.0. It waits for Raft futures.
func (k *Keeper) Acquire(ctx context.Context) {
	for k.Store.Get() == "" && ctx.Err() == nil {
		var err error
		switch leader, term, _ := k.Leaders.Leader(); {
		case k.Store.applied.Load() != nil:
			err = k.Store.Adopt(k.Store.applied.Load().identity)
		case term > 0:
			err = k.upgrade(ctx)
		case leader != "":
			err = k.Store.Learn(ctx, k.Peers, leader)
		}
		if errors.Is(err, errs.ErrWrongIdentity) {
			k.Tasks.Fail(err)
		}
		ctxutil.Sleep(ctx, k.Peers.Timeout/4)
	}
}

// upgrade gets an identity as the leader. Its own snapshot may hide an identity entry that it
// applied with a release before v0.3.0, so it creates one only if every member reports that it has none.
func (k *Keeper) upgrade(ctx context.Context) error {
	type report struct {
		identity []byte
		err      error
	}
	reports, err := peer.All(ctx, k.Peers, k.Members.Latest().Servers, func(ctx context.Context, server raft.Server) (r report) {
		r.identity, r.err = k.Peers.Call(ctx, string(server.ID), peer.KindIdentity, nil)
		return r
	})
	for _, r := range reports {
		if err = cmp.Or(err, r.err); len(r.identity) > 0 {
			return k.Store.Adopt(string(r.identity))
		}
	}
	if err != nil || k.Store.applied.Load() != nil {
		return err
	}
	return k.create(upgradedSuffix)
}

// entry is the content of an identity entry. Its only command is a raise to level 0 with trailing
// bytes, which the state machine of every release rejects without effect, and no node can forward.
type entry struct {
	// step is proposes or confirms.
	step     byte
	identity string
}

const (
	proposes, confirms = 'p', 'c'
	// maxEntryBytes exceeds the size of every identity entry.
	maxEntryBytes = 64
)

var commandPrefix = protocol.EncodeRaise(0)

func (e entry) encode() []byte {
	return protocol.EncodeEntry([][]byte{slices.Concat(commandPrefix, []byte{e.step}, []byte(e.identity))})
}

// decode returns the content of an identity entry, or zero for any other entry.
func decode(log *raft.Log) entry {
	if log.Type != raft.LogCommand || len(log.Data) > maxEntryBytes || !bytes.Contains(log.Data, commandPrefix) {
		return entry{}
	}
	if commands, _ := protocol.DecodeEntry(log.Data); len(commands) == 1 {
		if rest, ok := bytes.CutPrefix(commands[0], commandPrefix); ok && len(rest) > 1 {
			return entry{rest[0], string(rest[1:])}
		}
	}
	return entry{}
}

// In returns the identity that a log entry proposes or confirms, or "".
func In(log *raft.Log) string { return decode(log).identity }

// Received adopts the identity that one of the leader's entries confirms, before they are stored.
func (s *Store) Received(logs []*raft.Log) error {
	if s.Get() != "" {
		return nil
	}
	for _, log := range logs {
		if e := decode(log); e.step == confirms {
			return s.Adopt(e.identity)
		}
	}
	return nil
}

// Committed notes the identity entries among committed ones, before they are applied. It does not block.
func (s *Store) Committed(logs []*raft.Log) {
	for _, log := range logs {
		if e := decode(log); e.identity != "" && s != nil {
			s.applied.Store(&entry{e.step, e.identity})
		} else if log.Type == raft.LogCommand && s.Founders() != nil {
			s.TrustAll() // only a release before v0.3.0 has committed commands before the identity
		}
	}
}

// beginsWithoutIdentity reports whether the log still has the cluster's first command, and that is
// not an identity entry.
func beginsWithoutIdentity(logs raft.LogStore) bool {
	var log raft.Log
	for index := uint64(storage.BootstrapIndex + 1); logs.GetLog(index, &log) == nil; index++ {
		if log.Type == raft.LogCommand {
			return In(&log) == ""
		}
	}
	return false
}
