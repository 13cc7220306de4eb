package cluster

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
)

// identity records which member and cluster a data directory belongs to. It is written before any
// other file, and again after bootstrap.
type identity struct {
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
	// Rejoin.
	Rejoins bool `json:"rejoins,omitempty"`
}

const (
	identityFile   = "identity.json"
	identityFormat = 1
	logFile        = "raft.db"
)

// newIdentity returns the identity of a member that bootstraps a cluster with cfg.Peers. The
// cluster ID depends on the peers' IDs, so that nodes with mismatched lists do not form one
// cluster, but not on their addresses, which may change.
func newIdentity(cfg Config) identity { return identityFor(cfg, peerIDs(cfg.Peers)) }

// identityFor returns this member's identity in a cluster with the given initial members.
func identityFor(cfg Config, members []string) identity {
	encoded, _ := json.Marshal(append([]string{cfg.Cluster}, members...)) // strings always encode
	hash := sha256.Sum256(encoded)
	return identity{
		Format:    identityFormat,
		ID:        cfg.ID,
		Cluster:   cfg.Cluster,
		ClusterID: cfg.Cluster + "/" + hex.EncodeToString(hash[:6]),
		Members:   members,
	}
}

// claimDataDir initializes the data directory for this member, or verifies that it belongs to this
// member and still has its log.
func claimDataDir(cfg Config) (identity, error) {
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return identity{}, fmt.Errorf("data directory: %w", err)
	}
	if swapping(cfg.Dir) {
		return identity{}, errInterrupted(cfg.Dir)
	}
	path := filepath.Join(cfg.Dir, identityFile)
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return writeIdentity(path, newIdentity(cfg), cfg.Storage)
	}
	if err != nil {
		return identity{}, fmt.Errorf("data directory: %w", err)
	}
	found, err := parseIdentity(content)
	if err != nil {
		return identity{}, fmt.Errorf("%w: %s: %w", ErrCorrupt, path, err)
	}
	if err := found.check(cfg); err != nil {
		return identity{}, err
	}
	if found.Rejoins {
		return found, nil
	}
	if !found.Bootstrapped {
		return resetIdentity(path, found, newIdentity(cfg))
	}
	logPath := filepath.Join(cfg.Dir, cfg.Storage.name())
	log, err := os.Stat(logPath)
	if errors.Is(err, fs.ErrNotExist) || err == nil && log.Size() == 0 {
		return identity{}, fmt.Errorf("%w: %s: %w, or Config.Storage differs from the one that created it", ErrCorrupt, logPath, errLogGone)
	}
	return found, nil
}

// parseIdentity rejects unknown fields, because a flipped bit in the key "formed" would hide the
// loss of the log. A newer format may have more fields; check rejects it by its version.
func parseIdentity(content []byte) (identity, error) {
	var found identity
	err := json.Unmarshal(content, &found) // unlike Decode, rejects trailing data
	if err != nil || found.Format > identityFormat {
		return found, err
	}
	strict := json.NewDecoder(bytes.NewReader(content))
	strict.DisallowUnknownFields()
	return found, strict.Decode(&found)
}

// resetIdentity restarts an unfinished first start, possibly with different initial members. It does not
// rewrite a matching identity, because another process may be about to set Formed in it.
func resetIdentity(path string, found, now identity) (identity, error) {
	if found.ClusterID == now.ClusterID && slices.Equal(found.Members, now.Members) {
		return found, nil
	}
	return now, now.write(path)
}

// errLogGone prevents a member without its log from starting. The member may have acknowledged
// entries that no other member has, and must not vote as if it had not.
var errLogGone = errors.New("this member's Raft log is missing")

func (i identity) check(cfg Config) error {
	if i.Format != identityFormat {
		return fmt.Errorf("%w: data directory %s has format %d", ErrVersion, cfg.Dir, i.Format)
	}
	if i.ID != cfg.ID || i.Cluster != cfg.Cluster {
		return fmt.Errorf("%w: %s belongs to member %q of cluster %q, but the configuration is for %q of %q", ErrWrongIdentity, cfg.Dir, i.ID, i.Cluster, cfg.ID, cfg.Cluster)
	}
	if i.Removed {
		return fmt.Errorf("%w: %s belongs to %q, which is no longer a member; to add it again, join with an empty data directory", ErrRemoved, cfg.Dir, i.ID)
	}
	if i.Bootstrapped && i.ClusterID != identityFor(cfg, i.Members).ClusterID {
		return fmt.Errorf("%w: %s: cluster_id %q does not match the initial members", ErrCorrupt, filepath.Join(cfg.Dir, identityFile), i.ClusterID)
	}
	return nil
}

// writeIdentity atomically writes a new identity file. It rejects a directory that has a log but no
// identity.
func writeIdentity(path string, i identity, storage *Storage) (identity, error) {
	for _, log := range []string{logFile, storage.name()} {
		if _, err := os.Stat(filepath.Join(filepath.Dir(path), log)); err == nil {
			return identity{}, fmt.Errorf("%w: %s has the Raft log %s, but no %s", ErrCorrupt, filepath.Dir(path), log, identityFile)
		}
	}
	return i, i.write(path)
}

// markBootstrapped records in the data directory that this member has a log.
func (i *identity) markBootstrapped(dir string) error {
	if i.Bootstrapped {
		return nil
	}
	i.Bootstrapped = true
	return i.write(filepath.Join(dir, identityFile))
}

// keyIdentity is the stable store key for the identity of a joined node without a data directory.
var keyIdentity = []byte("Identity")

// updateIdentity modifies and persists this node's identity. change must not modify the initial
// members, which other goroutines read without the lock.
func (n *Node) updateIdentity(change func(*identity)) error {
	n.identityChange.Lock()
	defer n.identityChange.Unlock()
	change(&n.identity)
	if n.cfg.Dir != "" {
		return n.identity.write(filepath.Join(n.cfg.Dir, identityFile))
	}
	content, err := json.Marshal(n.identity)
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	return n.stores.stable.Set(keyIdentity, content)
}

// loadIdentity returns the identity that updateIdentity saved in the stable store, or otherwise if
// there is none.
func (n *Node) loadIdentity(otherwise identity) (identity, error) {
	content, err := n.stores.stable.Get(keyIdentity)
	if err != nil || content == nil {
		return otherwise, nil
	}
	found, err := parseIdentity(content)
	if err != nil {
		return otherwise, fmt.Errorf("%w: identity: %w", ErrCorrupt, err)
	}
	return found, found.check(n.cfg)
}

func (i identity) write(path string) error {
	content, err := json.MarshalIndent(i, "", "  ")
	if err != nil {
		return fmt.Errorf("identity: %w", err)
	}
	if err := writeDurably(path, append(content, '\n')); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return nil
}

func writeDurably(path string, content []byte) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(temporary.Name()) // no-op after the rename
	_, err = temporary.Write(content)
	err = errors.Join(err, temporary.Sync(), temporary.Close())
	if err != nil {
		return err
	}
	return replaceFile(temporary.Name(), path)
}

// replaceFile durably renames the already synced file from to path.
func replaceFile(from, path string) error {
	if err := os.Rename(from, path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(path))
}

// syncDir fsyncs a directory, which makes changes to its entries durable.
func syncDir(dir string) error {
	subdir, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(subdir.Sync(), subdir.Close())
}
