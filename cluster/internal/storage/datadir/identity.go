package datadir

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/tree"
)

// Identity records which member and cluster a data directory belongs to. It is written before any
// other file, and again after bootstrap.
type Identity struct {
	// Format is the version of the directory layout.
	Format int    `json:"format"`
	ID     string `json:"id"`
	// Cluster is the configured name.
	Cluster string `json:"cluster"`
	// ClusterID distinguishes clusters with the same name. Members reject peers with another ID.
	ClusterID string `json:"cluster_id"`
	// Members are the sorted IDs of the initial members.
	Members []string `json:"members"`
	// Bootstrapped reports that this member has a log and that Raft may have run. Once it is set, a
	// missing log means that acknowledged entries were lost.
	Bootstrapped bool `json:"formed"`
	// Removed reports that this member was removed from the cluster.
	Removed bool `json:"removed,omitempty"`
	// Rejoins reports that this member must fetch the state from the others before it may vote. See
	// cluster.Rejoin.
	Rejoins bool `json:"rejoins,omitempty"`
	// Initialized reports that cluster.Init has allowed this member to bootstrap. Earlier releases
	// reject the field, so it must not outlast the bootstrap.
	Initialized bool `json:"init,omitempty"`
}

const identityFormat = 1

// NewIdentity returns the identity of member id in the cluster with the given name and sorted
// initial members. The cluster ID depends on their IDs, so that nodes with mismatched peer lists do
// not form one cluster, but not on their addresses, which may change.
func NewIdentity(id, cluster string, members []string) Identity {
	encoded, _ := json.Marshal(append([]string{cluster}, members...)) // strings always encode
	hash := sha256.Sum256(encoded)
	return Identity{Format: identityFormat, ID: id, Cluster: cluster, ClusterID: cluster + "/" + hex.EncodeToString(hash[:6]), Members: members}
}

// WithMembers returns the same member's identity in a cluster with other initial members.
func (i Identity) WithMembers(members []string) Identity {
	return NewIdentity(i.ID, i.Cluster, members)
}

// Claim gives an empty directory the identity want, or verifies that the directory belongs to
// that member and still has its log, whose file name is logName. It returns the stored identity.
func Claim(dir, logName string, want Identity) (Identity, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Identity{}, fmt.Errorf("data directory: %w", err)
	}
	if err := checkOwnerAtStart(dir); err != nil {
		return Identity{}, err
	}
	if Swapping(dir) {
		return Identity{}, errInterrupted(dir)
	}
	found, err := ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		for _, log := range []string{BoltFile, JournalFile, logName} {
			if _, err := os.Stat(filepath.Join(dir, log)); err == nil {
				return Identity{}, fmt.Errorf("%w: %s has the Raft log %s, but no %s", tree.ErrCorrupt, dir, log, identityFile)
			}
		}
		return want, want.write(dir)
	}
	if err == nil {
		if !found.Bootstrapped && !found.Rejoins && len(found.Members) == 0 {
			found.Cluster = want.Cluster // a join has failed, possibly because of the name
		}
		err = found.check(dir, want)
	}
	if err != nil || found.Rejoins {
		return found, err
	}
	if !found.Bootstrapped {
		return resetIdentity(dir, found, want)
	}
	logPath := filepath.Join(dir, logName)
	log, err := os.Stat(logPath)
	if errors.Is(err, fs.ErrNotExist) || err == nil && log.Size() == 0 && !log.IsDir() { // on Windows, a directory has size 0
		return Identity{}, fmt.Errorf("%w: %s: %w, or Config.Storage differs from the one that created it", tree.ErrCorrupt, logPath, ErrLogGone)
	}
	return found, nil
}

// ReadIdentity reads the identity file in dir. The error matches fs.ErrNotExist if there is none.
func ReadIdentity(dir string) (Identity, error) {
	path := filepath.Join(dir, identityFile)
	content, err := os.ReadFile(path)
	if err != nil {
		return Identity{}, fmt.Errorf("data directory: %w", err)
	}
	found, err := parseIdentity(content)
	if err != nil {
		return Identity{}, fmt.Errorf("%w: %s: %w", tree.ErrCorrupt, path, err)
	}
	return found, nil
}

// parseIdentity rejects unknown fields, because a flipped bit in the key "formed" would hide the
// loss of the log. A newer format may have more fields; check rejects it by its version.
func parseIdentity(content []byte) (Identity, error) {
	var found Identity
	err := json.Unmarshal(content, &found) // unlike Decode, rejects trailing data
	if err != nil || found.Format > identityFormat {
		return found, err
	}
	strict := json.NewDecoder(bytes.NewReader(content))
	strict.DisallowUnknownFields()
	return found, strict.Decode(&found)
}

// resetIdentity restarts an unfinished first start, possibly with different initial members. It does not
// rewrite a matching identity, because another process may be about to set Bootstrapped in it.
func resetIdentity(dir string, found, now Identity) (Identity, error) {
	if found.ClusterID == now.ClusterID && slices.Equal(found.Members, now.Members) {
		return found, nil
	}
	return now, now.write(dir)
}

// ErrLogGone prevents a member without its log from starting. The member may have acknowledged
// entries that no other member has, and must not vote as if it had not.
var ErrLogGone = errors.New("this member's Raft log is missing")

func (i Identity) check(dir string, want Identity) error {
	if i.Format != identityFormat {
		return fmt.Errorf("%w: data directory %s has format %d", tree.ErrVersion, dir, i.Format)
	}
	if i.ID != want.ID || i.Cluster != want.Cluster {
		return fmt.Errorf("%w: %s belongs to member %q of cluster %q, but the configuration is for %q of %q", errs.ErrWrongIdentity, dir, i.ID, i.Cluster, want.ID, want.Cluster)
	}
	if i.Removed {
		return fmt.Errorf("%w: %s belongs to %q, which is no longer a member; to add it again, move that directory aside and join with an empty data directory", errs.ErrRemoved, dir, i.ID)
	}
	if i.Bootstrapped && i.ClusterID != i.WithMembers(i.Members).ClusterID {
		return fmt.Errorf("%w: %s: cluster_id %q does not match the initial members", tree.ErrCorrupt, filepath.Join(dir, identityFile), i.ClusterID)
	}
	return nil
}

func (i Identity) write(dir string) error {
	content, err := json.MarshalIndent(i, "", "  ")
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	if err := WriteFile(filepath.Join(dir, identityFile), append(content, '\n')); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

// keyIdentity is the stable store key for the identity of a joined node without a data directory.
var keyIdentity = []byte("Identity")

// IdentityStore holds a running node's identity, and persists its changes: in the data directory
// or, if there is none, in the stable store.
type IdentityStore struct {
	dir    string
	stable raft.StableStore
	// initial is the identity at the start. Only its flags differ from current.
	initial Identity

	mu      sync.Mutex
	current Identity
}

// NewIdentityStore returns a store that holds identity. It writes nothing yet. dir may be empty.
func NewIdentityStore(identity Identity, dir string, stable raft.StableStore) *IdentityStore {
	return &IdentityStore{dir: dir, stable: stable, initial: identity, current: identity}
}

// Initial returns the identity with which the node started. It does not block.
func (s *IdentityStore) Initial() Identity { return s.initial }

// Update changes the identity's flags and persists it.
func (s *IdentityStore) Update(change func(*Identity)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.current)
	if s.dir != "" {
		return s.current.write(s.dir)
	}
	content, err := json.Marshal(s.current)
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	return s.stable.Set(keyIdentity, content)
}

// LoadIdentity is like Claim for a node without a data directory. It returns the identity that
// Update saved in the stable store, or want if there is none.
func LoadIdentity(stable raft.StableStore, want Identity) (Identity, error) {
	content, err := stable.Get(keyIdentity)
	if err != nil || content == nil {
		return want, err
	}
	found, err := parseIdentity(content)
	if err != nil {
		return want, fmt.Errorf("%w: identity: %w", tree.ErrCorrupt, err)
	}
	return found, found.check("", want)
}
