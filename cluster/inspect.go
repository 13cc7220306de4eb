package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Folder describes the contents of a data directory, as read by [Inspect].
type Folder struct {
	// ID, Cluster and ClusterID identify the member and its cluster. They are empty
	// if the identity file cannot be read.
	ID, Cluster, ClusterID string
	// Identity is that of the cluster, or empty; see Node.Identity.
	Identity string
	// Founders are the IDs of the initial members that bootstrapped the cluster.
	Founders []string
	// Term is the last Raft term that the member stored.
	Term uint64
	// VotedFor is the ID of the candidate that the member last voted for.
	VotedFor string
	// VotedIn is the term of that vote.
	VotedIn uint64
	// Snapshots lists all snapshots, newest first.
	Snapshots []FolderSnapshot
	// First and Last are the first and last log indexes, or 0 if the log is empty.
	First, Last uint64
	// Tree is the newest readable snapshot with the following log entries applied, up to any damage.
	// The last of those entries may never have been committed.
	Tree *tree.Tree
	// Applied is the index of the last entry applied to Tree.
	Applied uint64
	// Members is the last membership configuration in the directory. Initial members
	// may have no address here, because theirs come from Config.Peers.
	Members []Member
	// Sessions are the client sessions as of Applied.
	Sessions []fsm.Session
	// Damage has one error for each part that cannot be read. A damaged snapshot that a readable one
	// supersedes is not needed, and is reported only in its FolderSnapshot.Err. Snapshots get the same checks as
	// at a start. If only a snapshot's index, term, size, version, ID or CRC is wrong, Tree still includes its state.
	Damage []error
	// HistoryDamage has one error for each file of the history that cannot be read. The
	// member starts nevertheless, and fetches those changes from another one.
	HistoryDamage []error

	state         fsm.State
	configuration raft.Configuration
	// snapshotEnd is the last entry that the loaded snapshot covers, or 0 if none is readable.
	snapshotEnd uint64
	// losslessDamage counts the errors in Damage that can prevent a start, but leave the state complete.
	losslessDamage int
	// failure is the first error that prevented reading without being damage.
	failure error
}

// Backup returns the directory's state as a backup, dated now, which [Node.Restore] can load into another
// cluster. Like Folder.Tree, it may include writes that were never committed. The error matches [ErrCorrupt]
// if Damage is not empty, unless only a snapshot's metadata is wrong and the state is known to be complete.
// To save the readable state of a damaged directory, set Damage to nil first.
// That backup lacks all writes after the revision of Folder.Tree, even acknowledged ones.
func (f Folder) Backup() (Backup, error) {
	if len(f.Damage) > f.losslessDamage {
		return Backup{}, fmt.Errorf("%w: %w", ErrCorrupt, errors.Join(f.Damage...))
	}
	if f.state.Tree == nil {
		return Backup{}, fmt.Errorf("%w: the Folder is not a result of Inspect", ErrInvalid)
	}
	return Backup{Cluster: f.Cluster, Time: time.Now(), Tree: f.state.Tree, lifetimes: f.state.Lasting()}, nil
}

// FolderSnapshot describes a Raft snapshot in a data directory.
type FolderSnapshot struct {
	// Name is the name of the snapshot's directory.
	Name string
	// Index and Term identify the last log entry that the snapshot covers.
	Index, Term uint64
	// Members are the member IDs as of that entry.
	Members []string
	// Bytes is the size of the encoded state.
	Bytes int64
	// Revision is the revision of the snapshot's tree.
	Revision uint64
	// Items is the number of items in the snapshot's tree.
	Items int
	// Err is the reason the snapshot cannot be read, or nil.
	Err error
}

// FolderEntry describes a Raft log entry in a data directory.
type FolderEntry struct {
	// Index and Term identify the entry.
	Index, Term uint64
	// Kind is "command", "configuration", "noop" or "barrier".
	Kind string
	// Commands has a human-readable description of each command in the entry.
	Commands []string
	// Bytes is the size of the entry's data.
	Bytes int
	// Err is the reason the entry cannot be read, or nil.
	Err error
}

// Inspect reads the data directory of a stopped member, or a copy of one, without
// modifying it. storage is the member's [Config].Storage. If entry is not nil, it
// is called for each log entry in order.
//
// Corruption is reported in [Folder].Damage, not as an error. The error matches
// [ErrInUse] if a node has the directory open, or [fs.ErrNotExist] if dir has
// neither a log nor an identity file. If the environment prevents reading, for example
// through permissions or the limit on open files, Inspect returns the system's error and
// reports no damage. It writes no files, not even temporary ones.
func Inspect(dir string, storage *Storage, entry func(FolderEntry)) (Folder, error) {
	if entry == nil {
		entry = func(FolderEntry) {}
	}
	f := Folder{Tree: tree.New()}
	if err := f.readIdentity(dir, storage.backend()); err != nil {
		return f, err
	}
	// Large snapshots take longer to read than a starting node waits for the log's lock, so they come first.
	identified, machine := f, fsm.New(nil)
	f.readSnapshots(dir, machine)
	store, logDamage, err := openLogReadOnly(dir, storage.backend())
	if err == nil && !f.hasCurrentSnapshots(dir) {
		// A stopping member has written a snapshot meanwhile, and may have deleted an older one and log entries.
		f, machine = identified, fsm.New(nil)
		f.readSnapshots(dir, machine)
	}
	f.failure = cmp.Or(f.failure, err)
	for _, err := range logDamage {
		f.addDamage(err)
	}
	if store != nil {
		f.addDamage(logfile.CatchFaults(func() error {
			defer store.Close()
			return f.readLog(store, machine, entry)
		}))
	}
	f.HistoryDamage = history.Verify(history.Dir(filepath.Join(dir, datadir.HistoryDir)))
	if i := slices.IndexFunc(f.HistoryDamage, errs.IsEnvironment); i >= 0 {
		f.addDamage(f.HistoryDamage[i])
	}
	f.state, f.Sessions = machine.State(), machine.Sessions()
	f.Tree, f.Applied = f.state.Tree, f.state.Index
	if f.failure != nil {
		f.Damage, f.HistoryDamage = nil, nil // parts that were not read can make others look damaged
	}
	return f, f.failure
}

// addDamage appends err to f.Damage if it is not nil. An environment error fails the inspection instead.
func (f *Folder) addDamage(err error) {
	if errs.IsEnvironment(err) {
		f.failure = cmp.Or(f.failure, err)
	} else if err != nil {
		f.Damage = append(f.Damage, err)
	}
}

func (f *Folder) readIdentity(dir string, backend *logfile.Backend) error {
	found, err := datadir.ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		if _, noLog := os.Stat(backend.Path(dir)); noLog != nil {
			return fmt.Errorf("%s is not a data directory: %w", dir, noLog)
		}
	}
	f.addDamage(err)
	f.ID, f.Cluster, f.ClusterID, f.Founders = found.ID, found.Cluster, found.ClusterID, found.Members
	return nil
}

// readSnapshots lists the snapshots, and loads the newest readable one into machine.
func (f *Folder) readSnapshots(dir string, machine *fsm.Machine) {
	all, err := storage.SavedSnapshots(dir)
	f.addDamage(err)
	var newest storage.SavedContent
	var intact uint64 // the index of the newest snapshot that a start accepts
	for _, saved := range all {
		read, err := saved.Read(dir, f.Founders)
		s := FolderSnapshot{Name: saved.Name, Index: saved.Index, Term: saved.Term, Members: membership.IDs(read.Configuration), Bytes: read.Bytes, Err: err}
		if err == nil {
			s.Revision, s.Items, intact = read.State.Tree.Revision(), read.State.Tree.Len(), max(intact, s.Index)
		}
		if read.Through > newest.Through {
			newest = read
		}
		f.Snapshots = append(f.Snapshots, s)
	}
	if f.snapshotEnd = newest.Through; f.snapshotEnd > 0 {
		f.setConfiguration(newest.Configuration)
		f.addDamage(machine.Take(newest.State))
	}
	for _, s := range f.Snapshots {
		index := max(s.Index, 1)
		if s.Err == nil || index <= intact && !errs.IsEnvironment(s.Err) {
			continue
		}
		f.addDamage(fmt.Errorf("snapshot %s: %w", s.Name, s.Err))
		if index <= f.snapshotEnd {
			f.losslessDamage++
		}
	}
}

// hasCurrentSnapshots reports whether f lists exactly the snapshots that are now in dir.
func (f *Folder) hasCurrentSnapshots(dir string) bool {
	all, err := storage.SavedSnapshots(dir)
	return err == nil && slices.EqualFunc(all, f.Snapshots, func(saved storage.SavedSnapshot, read FolderSnapshot) bool {
		return saved.Name == read.Name
	})
}

// openLogReadOnly locks and opens the log, or its readable part. The store is nil if nothing can be read.
// The problems are for addDamage, and a failure fails the inspection.
func openLogReadOnly(dir string, backend *logfile.Backend) (store logfile.Store, problems []error, failure error) {
	if _, err := os.Stat(backend.Path(dir)); err != nil {
		return nil, []error{err}, nil
	}
	err := logfile.CatchFaults(func() error {
		opened, err := datadir.AfterStop(dir, func() (logfile.Store, error) { return backend.OpenReadOnly(dir) })
		if damage := (*logfile.DamageError)(nil); errors.As(err, &damage) {
			problems = append(problems, err)
			if opened, err = damage.ViewReadable(); errors.Is(err, ErrCorrupt) {
				return nil // nothing is readable, and the damage is recorded
			}
		}
		switch {
		case errors.Is(err, ErrCorrupt) || errors.Is(err, ErrVersion):
			return err
		case err != nil: // a Storage reports damage as ErrCorrupt, so this is something else
			failure = err
		default:
			store = opened
		}
		return nil
	})
	return store, append(problems, err), failure
}

// readLog reads the term, the vote and the entries, and applies the entries to machine, unless the inspection has failed.
func (f *Folder) readLog(store logfile.Store, machine *fsm.Machine, entry func(FolderEntry)) (err error) {
	if f.failure != nil {
		return nil
	}
	f.Term, f.VotedFor, f.VotedIn, err = storage.ReadVote(store)
	f.addDamage(err)
	f.Identity, err = storage.ReadIdentity(store)
	f.addDamage(err)
	return f.readEntries(store, machine, entry)
}

// readEntries calls entry for each log entry. It applies the entries that follow the snapshot, up
// to the first unreadable one.
func (f *Folder) readEntries(store raft.LogStore, machine *fsm.Machine, entry func(FolderEntry)) (err error) {
	if f.First, err = store.FirstIndex(); err != nil {
		return err
	}
	if f.Last, err = store.LastIndex(); err != nil || f.Last == 0 {
		return err
	}
	gapless := f.First <= f.snapshotEnd+1
	if !gapless {
		f.addDamage(fmt.Errorf("%w: the log starts at entry %d, but the newest readable snapshot ends at %d", ErrCorrupt, f.First, f.snapshotEnd))
	}
	for index := f.First; index <= f.Last; index++ {
		log, read := readEntry(store, index)
		entry(read)
		if read.Err != nil {
			f.addDamage(fmt.Errorf("entry %d: %w", index, read.Err))
			gapless = gapless && index <= f.snapshotEnd
		}
		if read.Err == nil && log.Type == raft.LogConfiguration {
			f.setConfiguration(raft.DecodeConfiguration(log.Data))
		}
		seen := log.Type == raft.LogCommand || log.Type == raft.LogConfiguration // Raft passes only these to the FSM
		if gapless && seen && index > machine.State().Index {
			machine.Apply(log)
		}
	}
	return nil
}

// setConfiguration records configuration as the latest membership.
func (f *Folder) setConfiguration(configuration raft.Configuration) {
	f.configuration, f.Members = configuration, nil
	for _, server := range configuration.Servers {
		member := Member{ID: string(server.ID), Voter: server.Suffrage == raft.Voter, Self: string(server.ID) == f.ID}
		if string(server.Address) != member.ID {
			member.Address = string(server.Address)
		}
		f.Members = append(f.Members, member)
	}
}

// readEntry reads and verifies one entry, and returns it with its description.
func readEntry(store raft.LogStore, index uint64) (*raft.Log, FolderEntry) {
	log := &raft.Log{}
	read := FolderEntry{Index: index}
	if read.Err = store.GetLog(index, log); read.Err != nil {
		return log, read
	}
	read.Term, read.Bytes = log.Term, len(log.Data)
	if read.Err = logfile.VerifyEntry(index, log); read.Err != nil {
		return log, read
	}
	if read.Kind = entryKinds[log.Type]; log.Type != raft.LogCommand {
		return log, read
	}
	if identity := bootid.In(log); identity != "" {
		read.Commands = []string{"identity " + identity}
		return log, read
	}
	commands, err := protocol.DecodeEntry(log.Data)
	read.Err = err
	for _, command := range commands {
		decoded, err := protocol.DecodeCommand(command)
		if err != nil {
			read.Commands = append(read.Commands, err.Error())
			continue
		}
		read.Commands = append(read.Commands, decoded.String())
	}
	return log, read
}

// entryKinds maps Raft entry types to the values of FolderEntry.Kind.
var entryKinds = map[raft.LogType]string{
	raft.LogCommand: "command", raft.LogNoop: "noop", raft.LogBarrier: "barrier", raft.LogConfiguration: "configuration",
}
