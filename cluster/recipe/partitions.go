package recipe

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

const (
	// MaxPartitions is the largest [PartitionsConfig.Count].
	MaxPartitions = 16384
	// DefaultGrace is the default for [PartitionsConfig.Grace].
	DefaultGrace = 10 * time.Second

	// conflictReportInterval is how often an instance reports that it waits for instances with another Count.
	conflictReportInterval = time.Minute

	// pathsKey is the field that marks the entry of an instance with hashesPaths.
	pathsKey = "paths"
)

// PartitionsConfig configures [Partitions]. A zero field other than Count takes its default.
type PartitionsConfig struct {
	// Count is the number of partitions, from 1 to [MaxPartitions]. An instance waits in
	// [Partitions.Run] while instances with another Count are running.
	Count int
	// TTL is each instance's lease, and so roughly the time until a crash is noticed. It
	// must be at least [MinTTL]. The default is [DefaultTTL].
	TTL time.Duration
	// Grace is how long the instances wait, after one has joined or left, before they
	// rebalance. An instance that joins meanwhile takes unowned partitions at once, so a
	// rolling deploy that replaces each instance within Grace moves each partition once.
	// If the replacement has joined first, the partitions of an instance that leaves wait
	// for at most 1 s. An instance must run for Grace before it gets partitions that have an
	// owner. The default is [DefaultGrace], and a negative value means no wait.
	Grace time.Duration
	// Data is published with the instance's name, for example its address. See
	// [Partitions.Data].
	Data any
	// Failed is called, possibly concurrently, when a partition's function fails, panics
	// or hangs, or a limit rejects the claim of a partition. While [Partitions.Run] waits for
	// instances with another Count, Failed is called once a minute with partition 0 and an
	// error that matches [cluster.ErrConflict]. The default logs to [cluster.Node.Logger].
	Failed func(partition int, err error)
}

// Partitions divides a fixed number of partitions among the instances that call
// [Partitions.Run]. Each partition has at most one owner. The instances' counts differ by at
// most one, and a change of instances moves as few partitions as possible. It is safe for
// concurrent use.
//
// A partition moves in three steps. After [PartitionsConfig.Grace], the next owner requests the partition, which
// shows that this instance is alive. The current owner then stops its function and releases the partition. Finally
// the next owner claims the partition. The times below exclude the time that the functions take to return.
//
//   - If a deploy stops an instance and starts its replacement within Grace, the partitions have no owner until the
//     replacement starts, and each moves once.
//   - If a surge deploy starts the replacement up to 10 minutes before it stops the old instance, they have no
//     owner for about 1 s, and a partition can move more than once. Instances that a scale-up has added in those 10
//     minutes look like such replacements, so the partitions do not wait for the real one.
//   - If an instance stops and is not replaced, its partitions have no owner for Grace. After a crash, they have
//     none for up to the TTL, plus Grace. In both cases only its partitions move.
//   - If an instance joins and dies within Grace, no owner gives up a partition for it. Until its lease expires, it
//     keeps any unowned partitions that it took, and counts when the shares are computed.
//   - If an instance dies between its request and its claim, the other instances claim the released partitions
//     after about 1 s.
//
// At a quota or the memory limit, owners keep their partitions. New claims must fit into half of the room for
// recipes, which is about 1,024 claims under a small quota. The remaining partitions have no owner until there is
// space, and [PartitionsConfig.Failed] is called.
type Partitions struct {
	node   Node
	recipe cluster.Recipe
	path   tree.Path
	// Each instance has a leased entry under instances. Each owned partition has a claim under
	// owners, which holds the instance's name and is deleted with its entry.
	instances, owners tree.Path
	cfg               PartitionsConfig
	// stopGrace is the Grace of a Supervisor or a Reconciler.
	stopGrace time.Duration
	// backlog is set for one run of a Reconciler, which publishes the result in its instance's entry.
	backlog func() backlog
	// hashesPaths is set for the Reconciler of a Group, whose keys are paths. The same entry has another key in a Map,
	// and so another partition.
	hashesPaths bool
	// onJoin has further operations for the write with which an instance joins.
	onJoin []cluster.Op
}

// Partition is one period of ownership of a partition.
type Partition struct {
	index int
	claim tree.Path
	token uint64
	// stopping ends when the partition is to be given up. The function's context ends at most stopGrace later.
	stopping context.Context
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

// Count returns the number of partitions.
func (a Assignment) Count() int { return len(a.Owners) }

// Unowned returns the partitions that have no owner, in ascending order.
func (a Assignment) Unowned() []int {
	var unowned []int
	for p, owner := range a.Owners {
		if owner == "" {
			unowned = append(unowned, p)
		}
	}
	return unowned
}

// AssignmentAt returns the assignment of the [Partitions] at path in t, with the Count of the
// instances that are running. It needs no configuration, does not block, and takes time
// proportional to that Count. ok is false if no instance is running or path holds other data.
func AssignmentAt(t *tree.Tree, path tree.Path) (a Assignment, ok bool) {
	s := &Partitions{instances: path.Child("instances"), owners: path.Child("owners")}
	if s.countIn(t) == 0 {
		return Assignment{}, false
	}
	return s.assignmentIn(t), true
}

// assignmentIn reads the assignment from t.
func (s *Partitions) assignmentIn(t *tree.Tree) Assignment {
	instances, _ := t.Get(s.instances)
	claims, _ := t.Get(s.owners)
	a := Assignment{Owners: make([]string, s.countIn(t)), Instances: membersOf(instances.Value())}
	for key, claim := range claims.Children() {
		if p, ok := partitionAt(key, len(a.Owners)); ok {
			a.Owners[p] = claim.Value().Str()
		}
	}
	return a
}

func (a Assignment) equal(b Assignment) bool {
	return slices.Equal(a.Owners, b.Owners) &&
		slices.EqualFunc(a.Instances, b.Instances, func(a, b Member) bool { return a.Name == b.Name && a.Data.Equal(b.Data) })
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
		cfg.Failed = func(p int, err error) { logFailure(node, "partition failed", path, err, "partition", p) }
	}
	r := declaration(path, KindPartitions, cluster.ClassLive, partitionsLayout.acceptsAs(KindPartitions))
	return &Partitions{node: node, recipe: r, path: path, instances: path.Child("instances"), owners: path.Child("owners"), cfg: cfg}, nil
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
		var last Assignment
		for {
			now := s.node.Tree()
			if a := s.assignmentIn(now); !a.equal(last) {
				last = Assignment{slices.Clone(a.Owners), slices.Clone(a.Instances)} // the caller may modify a
				if !yield(a, nil) {
					return
				}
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
// While another instance has the same name, or instances use another Count, Run waits for them to
// leave or expire. It reports another Count to [PartitionsConfig.Failed]. After the lease
// is lost, Run joins again once all calls of work have returned. If the cluster has not expired
// the lease yet, as after a loss of quorum, the instance keeps its partitions, with new tokens.
//
// Run always returns an error, after all calls of work have returned: the cause of ctx,
// [cluster.ErrClosed], or a failure such as
// [cluster.ErrWrongKind] when the path holds other data.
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
			ctxutil.Sleep(ctx, s.cfg.TTL/RetriesPerTTL)
		default:
			return wrap("run", s.path, err)
		}
	}
}

// conflictWith returns one of the instances that could assign a key to another partition than the named one does,
// and an error that describes the difference. The error is nil if there is none.
func (s *Partitions) conflictWith(instances tree.Item, name string) (other string, err error) {
	first := childAt(instances, 0)
	if first.Exists() && countOf(first) != s.cfg.Count {
		return first.Key(), fmt.Errorf("%w: instance %q has Count %d, and waits until %q and all others with Count %d have stopped",
			cluster.ErrConflict, name, s.cfg.Count, first.Key(), countOf(first))
	}
	// The keys of the running instances can differ, because an earlier release joins without comparing them.
	for other, entry := range instances.Children() {
		_, hashesPaths := entry.Child(pathsKey)
		switch {
		case s.hashesPaths && !hashesPaths:
			return other, fmt.Errorf("%w: instance %q reconciles a Group, and waits until %q and all others with a Map or an earlier release have stopped",
				cluster.ErrConflict, name, other)
		case !s.hashesPaths && hashesPaths:
			return other, fmt.Errorf("%w: instance %q waits until %q and all others that reconcile a Group have stopped", cluster.ErrConflict, name, other)
		}
	}
	return "", nil
}

// join adds the instance's entry. Its conditions keep the counts and the kinds of keys of all entries equal. If the entry of
// the instance's last lease still exists, join resumes that lease instead. last may be nil.
func (s *Partitions) join(ctx context.Context, name string, last *lease) (*lease, error) {
	path := s.instances.Child(name)
	var reported time.Time
	for {
		now, err := s.node.Read(ctx)
		if err != nil {
			return nil, err
		}
		if err := checkPath(ctx, s.node, s.recipe, now); err != nil {
			return nil, err
		}
		instances, _ := now.Get(s.instances)
		entry, taken := instances.Child(name)
		if taken && last != nil && entry.Created() == last.token {
			return last.resume(ctx)
		}
		blocker, difference := s.conflictWith(instances, name)
		conflict := difference != nil
		if conflict && time.Since(reported) >= conflictReportInterval {
			reported = time.Now()
			s.cfg.Failed(0, difference)
		}
		if conflict || taken {
			awaited, until := path, time.Time{}
			if conflict {
				awaited, until = s.instances.Child(blocker), reported.Add(conflictReportInterval)
			}
			if err := awaitChange(ctx, s.node, awaited, now, until); err != nil {
				return nil, err
			}
			continue
		}
		same, other := []cluster.Condition{unchanged(now, s.instances)}, childAt(instances, 0)
		if other.Exists() {
			at := s.instances.Child(other.Key())
			same = []cluster.Condition{cluster.Equals(at.Child("count"), s.cfg.Count), unchanged(now, at.Child(pathsKey))}
		}
		state := newOwnership(s, s.cfg.Count)
		state.update(now)
		value := map[string]any{"owner": arrivalIn(state, s.cfg.Grace).encode(), "count": s.cfg.Count, "data": s.cfg.Data}
		if s.backlog != nil {
			value[backlogKey] = backlog{}.value()
		}
		if s.hashesPaths {
			value[pathsKey] = true
		}
		more := slices.Concat(s.onJoin, []cluster.Op{cluster.DeleteWhenEmpty(s.instances).If(same...), cluster.DeleteWhenEmpty(s.path)})
		joined, err := acquireLease(ctx, s.node, s.recipe, path, value, s.cfg.TTL, more...)
		if !rejected(err) {
			return joined, err
		}
	}
}
