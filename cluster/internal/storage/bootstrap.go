package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/tree"
)

// BootstrapIndex is the index of the bootstrap entry, which each initial member
// writes itself.
const BootstrapIndex = 1

// BootstrapConfiguration returns the bootstrap configuration. It omits addresses, which may differ
// between the initial members' peer lists; see membership.View.
func BootstrapConfiguration(initialMembers []string) raft.Configuration {
	var configuration raft.Configuration
	for _, id := range initialMembers {
		server := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}
		configuration.Servers = append(configuration.Servers, server)
	}
	return configuration
}

// bootstrapStore hides term 1, which an interrupted bootstrap leaves behind, from raft.BootstrapCluster.
// Later terms are not hidden, because they must never be overwritten.
type bootstrapStore struct{ raft.StableStore }

func (s bootstrapStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.StableStore.GetUint64(key)
	if value <= 1 {
		value = 0
	}
	return value, err
}

// Bootstrap writes the bootstrap entry into an empty log. Raft stores its term before that entry.
// After a crash between the two writes, Raft would refuse to bootstrap, as for a member that has
// lost its log; Bootstrap completes the bootstrap instead.
func (s *Stores) Bootstrap(cfg *raft.Config, transport raft.Transport, identity datadir.Identity) error {
	last, err := s.log.LastIndex()
	if err != nil || last > 0 || s.log.newest() > 0 {
		return err
	}
	if !identity.Bootstrapped {
		err = raft.BootstrapCluster(cfg, s.log, bootstrapStore{s.stable}, s.snapshots, transport, BootstrapConfiguration(identity.Members))
	}
	if identity.Bootstrapped || errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("%w: %w", tree.ErrCorrupt, datadir.ErrLogGone)
	}
	return err
}

// TookPart reports whether this member has voted, or has stored an entry after the bootstrap entry.
func (s *Stores) TookPart() (bool, error) {
	last, _, logErr := s.LastEntry()
	voted, voteErr := s.stable.GetUint64(KeyVoteTerm)
	return last > BootstrapIndex || voted > 0, cmp.Or(logErr, voteErr)
}

// LastConfiguration returns the last configuration in the log or the newest snapshot, and its index.
// The index is 0 if there is none. It may read the whole log.
func (s *Stores) LastConfiguration() (configuration raft.Configuration, index uint64, err error) {
	first, last, err := s.log.bounds()
	for index = last; err == nil && index >= max(first, s.SnapshotIndex()+1); index-- {
		var entry raft.Log
		if err = s.stored.GetLog(index, &entry); err == nil && entry.Type == raft.LogConfiguration {
			if err = CheckConfiguration(entry.Data); err == nil {
				return raft.DecodeConfiguration(entry.Data), index, nil
			}
		}
	}
	if err != nil {
		return configuration, 0, err
	}
	list, err := s.snapshots.List()
	if err != nil || len(list) == 0 {
		return configuration, 0, err
	}
	return list[0].Configuration, list[0].ConfigurationIndex, nil
}

// CheckConfiguration returns an error if Raft cannot decode the configuration.
func CheckConfiguration(data []byte) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: decoding the leader's membership configuration: %v", tree.ErrCorrupt, cause)
		}
	}()
	raft.DecodeConfiguration(data)
	return nil
}

// Voters returns the IDs of the voters in a configuration.
func Voters(configuration raft.Configuration) []string {
	var voters []string
	for _, server := range configuration.Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	return voters
}

// OnlyBootstrapped reports whether the stores hold the bootstrap entry and nothing else.
func (s *Stores) OnlyBootstrapped() bool {
	last, _ := s.stored.last()
	tookPart, err := s.TookPart()
	return last == BootstrapIndex && !tookPart && err == nil
}
