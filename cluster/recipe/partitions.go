package recipe

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	// MaxPartitions is the largest [PartitionsConfig.Count].
	MaxPartitions = 16384
	// DefaultGrace is the default for [PartitionsConfig.Grace].
	DefaultGrace = 10 * time.Second
)

// PartitionsConfig configures [Partitions]. A zero field other than Count takes its default.
type PartitionsConfig struct {
	// Count is the number of partitions, from 1 to [MaxPartitions]. All instances that
	// run at the same time must use the same.
	Count int
	// TTL is each instance's lease, and so roughly the time until a crash is noticed. It
	// must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Grace is how long the instances wait, after one has joined or left, before they
	// rebalance. An instance that joins meanwhile takes unowned partitions at once, so a
	// rolling deploy that replaces each instance within Grace moves each partition once.
	// The default is [DefaultGrace], and a negative value means no wait.
	Grace time.Duration
	// Data is published with the instance's name, for example its address. See
	// [Partitions.Data].
	Data any
	// Failed is called, possibly concurrently, when a partition's function fails, panics
	// or hangs, or a limit rejects the claim of a partition. The default logs to [log/slog].
	Failed func(partition int, err error)
}

// Partitions divides a fixed number of partitions among the instances that call
// [Partitions.Run]. Each partition has at most one owner. The instances' counts differ by at
// most one, and a change of instances moves as few partitions as possible. It is safe for
// concurrent use.
type Partitions struct {
	node Node
	path tree.Path
	// Each instance has a leased entry under instances. Each owned partition has a claim under
	// owners, which holds the instance's name and is deleted with its entry.
	instances, owners tree.Path
	cfg               PartitionsConfig
}

// Partition is one period of ownership of a partition.
type Partition struct {
	index int
	claim tree.Path
	token uint64
}

// Index returns the partition's number, from 0 to Count-1.
func (p Partition) Index() int { return p.index }

// Token returns the fencing token, which is greater than that of every earlier owner of
// the partition.
func (p Partition) Token() uint64 { return p.token }

// Condition returns a write condition that is true during this period of ownership.
// Afterwards, a write with the condition fails with [ErrLost]; see [Held.Condition].
func (p Partition) Condition() cluster.Condition { return fence(p.claim, p.token) }

// Assignment lists the instances of a [Partitions] and what they own.
type Assignment struct {
	// Owners has the name of each partition's owner, or "" while it has none.
	Owners []string
	// Instances lists the running instances with their data, sorted by name.
	Instances []Member
}

// NewPartitions returns the partitions stored at path, which must not be used for anything
// else. It does not contact the cluster. It returns an error if node is nil, path is empty
// or invalid, or a field of cfg is out of range.
func NewPartitions(node Node, path tree.Path, cfg PartitionsConfig) (*Partitions, error) {
	var invalid, unconvertible error
	cfg.TTL, invalid = validateLeased(node, path, cfg.TTL)
	cfg.Data, unconvertible = tree.ValueOf(cfg.Data)
	if invalid == nil && (cfg.Count < 1 || cfg.Count > MaxPartitions) {
		invalid = fmt.Errorf("%w: Count is %d, must be between 1 and %d", cluster.ErrInvalid, cfg.Count, MaxPartitions)
	}
	if err := cmp.Or(invalid, unconvertible); err != nil {
		return nil, wrap("new partitions", path, err)
	}
	path, cfg.Grace = slices.Clone(path), max(cmp.Or(cfg.Grace, DefaultGrace), 0)
	if cfg.Failed == nil {
		cfg.Failed = func(p int, err error) { slog.Error("partition failed", "path", path, "partition", p, "error", err) }
	}
	return &Partitions{node: node, path: path, instances: path.Child("instances"), owners: path.Child("owners"), cfg: cfg}, nil
}

// Index returns the partition of key: the first 8 bytes of its SHA-256 hash, as a big-endian
// unsigned integer, modulo Count. That rule is the same in every release and on every platform.
// Like [Partitions.Owner], it uses the Count of the instances that are running, if there are any.
func (s *Partitions) Index(key string) int { return partitionOf(key, s.countIn(s.node.Tree())) }

func partitionOf(key string, count int) int {
	sum := sha256.Sum256([]byte(key))
	return int(binary.BigEndian.Uint64(sum[:]) % uint64(count))
}

// Owner returns the name of the instance that owns the partition of key; ok is false while
// there is none. It reads the local tree and does not block, so the result can be stale. It
// does not need [Partitions.Run], and uses the Count of the instances that are running.
func (s *Partitions) Owner(key string) (name string, ok bool) {
	now := s.node.Tree()
	claim, ok := now.Get(s.claim(partitionOf(key, s.countIn(now))))
	return claim.Value().Str(), ok
}

// Data returns the [PartitionsConfig.Data] of the named instance from the local tree; ok is
// false if no such instance is running.
func (s *Partitions) Data(name string) (data tree.Value, ok bool) {
	item, ok := s.node.Tree().Get(s.instances.Child(name).Child("data"))
	return item.Value(), ok
}

// Watch yields the assignment according to the local node, then blocks and yields again
// whenever it changes. It may skip intermediate assignments. When ctx is done or the node
// stops, it yields an error and ends.
func (s *Partitions) Watch(ctx context.Context) iter.Seq2[Assignment, error] {
	return func(yield func(Assignment, error) bool) {
		for {
			now := s.node.Tree()
			instances, _ := now.Get(s.instances)
			a := Assignment{Instances: membersOf(instances.Value())}
			for _, claim := range s.ownershipIn(now, s.countIn(now)).claims {
				a.Owners = append(a.Owners, claim.Value().Str())
			}
			if !yield(a, nil) {
				return
			}
			if err := awaitChange(ctx, s.node, s.path, now, time.Time{}); err != nil {
				yield(Assignment{}, wrap("watch", s.path, err))
				return
			}
		}
	}
}

// claim returns the path of a partition's claim.
func (s *Partitions) claim(p int) tree.Path { return s.owners.Child(strconv.Itoa(p)) }

// countIn returns the count of the running instances, or else the configured one.
func (s *Partitions) countIn(t *tree.Tree) int {
	instances, _ := t.Get(s.instances)
	return cmp.Or(countOf(childAt(instances, 0)), s.cfg.Count)
}

// Run joins as the named instance, and calls work in its own goroutine for each partition that
// the instance gets. work's context is canceled when the partition is to move, when ctx is done,
// or with the cause [ErrLost] when the instance's lease is lost. The next owner starts only after
// work has returned or that lease has expired. Fence its writes with [Partition.Condition] or
// [Partition.Token].
//
// If work returns an error or panics, it is called again after a delay that doubles from 100 ms
// to 10 s. If it returns nil, the instance keeps the partition without calling it again. If it
// ignores the cancellation, the partition stays with this instance, and
// [PartitionsConfig.Failed] is called after one TTL. Other partitions still move.
//
// While another instance has the same name, Run waits for it to leave or expire. After the lease
// is lost, Run joins again once all calls of work have returned. If the cluster has not expired
// the lease yet, as after a loss of quorum, the instance keeps its partitions, with new tokens.
//
// Run always returns an error, after all calls of work have returned: the cause of ctx,
// [cluster.ErrClosed], [cluster.ErrConflict] if running instances use another Count, or a failure
// such as [cluster.ErrWrongKind] when the path holds other data.
func (s *Partitions) Run(ctx context.Context, name string, work func(ctx context.Context, p Partition) error) error {
	if name == "" || work == nil {
		return wrap("run", s.path, fmt.Errorf("%w: the name is empty or the function is nil", cluster.ErrInvalid))
	}
	var last *lease
	for {
		entry, err := s.join(ctx, name, last)
		if err == nil {
			last = entry
			err = newPartitionsRun(s, entry, work).run(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return wrap("run", s.path, context.Cause(ctx))
		case transient(err), errors.Is(err, ErrLost) && !errors.Is(err, cluster.ErrClosed):
			wait(ctx, s.cfg.TTL/RetriesPerTTL)
		default:
			return wrap("run", s.path, err)
		}
	}
}

// join adds the instance's entry. Its condition keeps the counts of all entries equal. If the entry of
// the instance's last lease still exists, join resumes that lease instead. last may be nil.
func (s *Partitions) join(ctx context.Context, name string, last *lease) (*lease, error) {
	path := s.instances.Child(name)
	for {
		now, err := s.node.Read(ctx)
		if err != nil {
			return nil, err
		}
		instances, _ := now.Get(s.instances)
		if entry, taken := instances.Child(name); taken {
			if last != nil && entry.Created() == last.token {
				return last.resume(ctx)
			}
			if err := awaitChange(ctx, s.node, path, now, time.Time{}); err != nil {
				return nil, err
			}
			continue
		}
		same := unchanged(now, s.instances)
		if other := childAt(instances, 0); other.Exists() {
			if count := countOf(other); count != s.cfg.Count {
				return nil, fmt.Errorf("%w: Count is %d, but instance %q runs with %d; stop all instances to change it",
					cluster.ErrConflict, s.cfg.Count, other.Key(), count)
			}
			same = cluster.Equals(s.instances.Child(other.Key()).Child("count"), s.cfg.Count)
		}
		value := map[string]any{"owner": rand.Text(), "count": s.cfg.Count, "data": s.cfg.Data}
		entry, err := acquireLease(ctx, s.node, path, value, s.cfg.TTL,
			cluster.DeleteWhenEmpty(s.instances).If(same), cluster.DeleteWhenEmpty(s.path))
		if !rejected(err) {
			return entry, err
		}
	}
}
