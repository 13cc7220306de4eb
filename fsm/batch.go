package fsm

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// batch holds the working state of one ApplyBatch call.
type batch struct {
	// known is the highest feature level that this replica supports.
	known    protocol.Level
	state    State
	draft    *Draft
	sessions *sessionTable
	decoder  protocol.CommandDecoder
	// term is that of the current entry.
	term uint64
	// onConflict is nil unless Machine.OnFailedCondition has set it.
	onConflict func(protocol.Condition)
}

// run applies entries until the journal is large or a restore invalidates it,
// stores the new trees in b.state and returns the number of entries applied. It converts a panic into an error, because a
// bug here must not crash the embedding process. After an error the draft may be inconsistent and
// must not be published.
func (b *batch) run(logs []*raft.Log, responses []any) (n int, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("applying entries %d to %d: panic: %v\n%s", logs[0].Index, logs[len(logs)-1].Index, cause, debug.Stack())
		}
	}()
	if len(logs) > 1 { // growing for each entry would copy the changes of the earlier ones
		b.draft.reserve(countCommands(logs))
	}
	for ; n < len(logs) && tree.Internals.JournalBytes(b.draft.edit) < b.draft.journalLimit/journalPublishShare && !b.draft.restored; n++ {
		responses[n] = b.entry(logs[n])
	}
	b.state = b.state.with(b.draft)
	switch {
	case b.draft.opaque:
		b.state.Undo = b.draft.listChanges()
	case !b.draft.restored:
		b.state.Changes = b.draft.listChanges()
	}
	return n, nil
}

// maxReservedCommands limits what a batch allocates before it has verified and applied its entries.
const maxReservedCommands = 4096

// countCommands returns the number of commands in the first entries, up to maxReservedCommands.
func countCommands(logs []*raft.Log) (n int) {
	for _, log := range logs {
		if log.Type != raft.LogCommand || len(log.Data) < protocol.EntryHeaderBytes {
			continue
		}
		entry, _ := protocol.ParseEntry(log.Data) // applying the entry reports the error
		n += entry.Commands.Count
		if n >= maxReservedCommands {
			return maxReservedCommands
		}
	}
	return n
}

// entry applies one log entry. An unreadable entry stops the machine and leaves the
// tree as it was after the previous entry.
func (b *batch) entry(log *raft.Log) Applied {
	applied := Applied{Index: log.Index, Term: log.Term}
	if b.state.Err == nil && log.Type == raft.LogCommand {
		answers, err := b.commands(log)
		if err != nil {
			b.state.Err = fmt.Errorf("replica stopped: cannot apply entry %d of term %d: %w", log.Index, log.Term, err)
		}
		applied.Answers = answers
	}
	if b.state.Err == nil && log.Type == raft.LogConfiguration {
		b.draft.auditConfiguration(log)
	}
	applied.Err = b.state.Err
	if applied.Err == nil {
		b.state.Index, b.state.Term = log.Index, log.Term
		b.state.Bytes += uint64(len(log.Data))
	}
	return applied
}

// commands applies the commands of one entry. An error concerns the whole entry; a
// rejected command is reported in its Answer. All commands are checked for
// unsupported versions before any is applied.
func (b *batch) commands(log *raft.Log) ([]protocol.Answer, error) {
	entry, err := protocol.DecodeEntryFor(log.Data, b.known)
	if err != nil {
		return nil, err
	}
	encoded := entry.Commands
	for i, data := range encoded.All() {
		if err := b.check(data); errors.Is(err, tree.ErrVersion) || errors.Is(err, ErrDiverged) {
			return nil, fmt.Errorf("command %d: %w", i+1, err)
		}
	}
	b.draft.reserve(encoded.Count)
	b.term = log.Term
	b.draft.proposed, b.draft.time = entry.Time, cmp.Or(b.draft.time, entry.Time)
	answers := make([]protocol.Answer, encoded.Count)
	for i, data := range encoded.All() {
		b.draft.author = entry.NextAuthor()
		answers[i] = b.command(data, log.Index)
	}
	return answers, nil
}

// check looks for a reason to stop the replica. Only errors that wrap
// tree.ErrVersion or ErrDiverged are such reasons; other errors just reject the
// command.
func (b *batch) check(data []byte) error {
	if err := protocol.CheckKind(data, b.known); err != nil || !protocol.Kind(data[0]).LeaderOnly() {
		return err
	}
	command, err := protocol.DecodeCommand(data)
	if err != nil {
		return err
	}
	return cmp.Or(protocol.CheckLevel(command.Raise, b.known), b.state.compare(command.Agreed))
}

// command executes one encoded command and returns its result, or the stored result
// if the command is a retry. An undecodable command is rejected without consuming a
// sequence number, because its header cannot be trusted.
func (b *batch) command(data []byte, index uint64) protocol.Answer {
	b.draft.cost.begin(protocol.EstimateCommand(data).Cost)
	var command protocol.Command
	if err := b.decode(data, &command); err != nil {
		return b.answer(protocol.Answer{Code: protocol.CodeOf(err)})
	}
	if b.state.Level < protocol.KnownLevel && command.Level() > b.state.Level {
		return b.answer(protocol.Answer{Code: protocol.CodeInvalid}) // as a release without that level would
	}
	tree.Internals.OmitLargeWrites(b.draft.edit, b.state.Level >= OutlineLevel)
	b.draft.automatic = command.Kind == protocol.KindTick || command.Kind == protocol.KindRefresh || command.Kind == protocol.KindLeave
	if command.Kind != protocol.KindCheckpoint {
		b.state.unchanged, b.state.Compared = false, false
	}
	switch command.Kind {
	case protocol.KindOpenSession:
		return b.openSession(index)
	case protocol.KindResolve:
		return b.resolve(command.Header)
	case protocol.KindTick:
		b.state.Clock = min(b.state.Clock+command.Elapsed, clockMax)
		b.draft.tick(b.state.Clock, command.Elapsed)
		b.sessions.tick(b.state.Clock)
		return b.answer(protocol.Answer{})
	case protocol.KindRaise:
		before := b.state.Level
		b.raise(command.Raise)
		if before < protocol.OrderedLevel && b.state.Level >= protocol.OrderedLevel {
			b.draft.lifetimes.beginConversion()
		}
		return b.answer(protocol.Answer{})
	case protocol.KindCheckpoint:
		b.checkpoint(index, command.Agreed)
		return b.answer(protocol.Answer{})
	case protocol.KindAudit:
		b.draft.audit(b.draft.recordOf(command.Actions[0]))
		return b.answer(protocol.Answer{})
	case protocol.KindAnnounce:
		b.draft.announce(command.Actions[0], b.term)
		return b.answer(protocol.Answer{})
	case protocol.KindRefresh:
		return b.refresh(command.Header.Session, index)
	case protocol.KindLeave:
		b.draft.endSession(command.Header.Session)
		return b.answer(protocol.Answer{})
	}
	claimed, code := b.sessions.claim(command.Header, index)
	if code != protocol.CodeOK {
		return b.answer(protocol.Answer{Code: code})
	}
	if claimed.answered {
		return claimed.result()
	}
	b.draft.session, b.draft.size = command.Header.Session, len(data)-command.ActionBytes()
	answer := b.execute(&command)
	*claimed = slotOf(answer)
	return answer
}

// decode decodes a command. If the encoding alone exceeds the budget, decode reads only the header,
// so that a retry still gets the result of the first attempt.
func (b *batch) decode(data []byte, command *protocol.Command) error {
	if b.draft.cost.spend(0) != nil {
		d := protocol.Decoder{Rest: data[1:]}
		command.Kind, command.Header = protocol.Kind(data[0]), d.Header()
		return nil
	}
	if err := b.decoder.Read(data, command); err != nil {
		return err
	}
	return command.ValidateFrom(protocol.FromDecoder)
}

// openSession opens a session, first evicting others if there are too many.
func (b *batch) openSession(index uint64) protocol.Answer {
	ownsItems := func(session uint64) bool { return len(b.draft.lifetimes.leasesOf(session, 1)) > 0 }
	capacity := protocol.MaxSessions
	if b.state.Level >= protocol.ManySessionsLevel {
		capacity = MaxSessionsAtLevel3
	}
	switch limit, open := b.draft.limits().Sessions, len(b.sessions.sessions); {
	case limit > 0 && limit <= protocol.MaxSessions:
		b.sessions.trim(limit-1, ownsItems)
	case b.state.Level >= protocol.ManySessionsLevel && open >= cmp.Or(limit, capacity):
		// Trimming sorts the table, so a large one makes room for many sessions at once.
		b.sessions.trim(cmp.Or(limit, capacity)*15/16, ownsItems)
	}
	if b.state.Level >= protocol.TimedSessionLevel {
		b.sessions.skipTo(uint64(max(b.draft.proposed, 0)))
	}
	return b.answer(protocol.Answer{Detail: b.sessions.open(index, capacity)})
}

// execute applies a deduplicated command on its first attempt.
func (b *batch) execute(command *protocol.Command) protocol.Answer {
	if err := b.draft.cost.spend(0); err != nil {
		return b.answer(protocol.Answer{Code: protocol.CodeTooLarge, Results: limitValue(err)})
	}
	if command.Key != nil {
		return b.executeOnce(command)
	}
	answer := b.write(command)
	b.draft.auditWrite(command, &answer)
	return answer
}

// write is execute for a command whose cost and key have been checked.
func (b *batch) write(command *protocol.Command) protocol.Answer {
	if b.state.Level >= protocol.StampLevel && (command.Parts.Count > 0 || b.draft.size >= largeCommandBytes && command.Kind != protocol.KindStage) {
		b.draft.whole = new(b.draft.edit.Mark())
		tree.Internals.OmitLargeWrites(b.draft.edit, false) // the difference from the mark says more
		defer func() { b.draft.whole = nil }()
	}
	switch command.Kind {
	case protocol.KindApplyStaged:
		return b.draft.applyStaged(*command)
	case protocol.KindStage:
		b.state.Preparation = b.state.Preparation.replaceWith(nil) // the part may replace one that it has read
		return b.draft.stage(command.Part, b.state.Clock)
	case protocol.KindPrepareRestore, protocol.KindPrepareRevert:
		b.state.Preparation = b.state.Preparation.replaceWith(b.draft.prepare(*command))
		return b.answer(protocol.Answer{})
	case protocol.KindRevert:
		defer func() { b.state.Preparation = b.state.Preparation.replaceWith(nil) }()
		return b.draft.revert(*command, b.state.Preparation)
	case protocol.KindRestore, protocol.KindRestoreAt:
		defer func() { b.state.Preparation = b.state.Preparation.replaceWith(nil) }()
		return b.draft.restore(*command, b.state.Preparation, b.state.Clock)
	}
	answer := b.draft.apply(&command.Transaction)
	if at := int(answer.At) - 1; answer.Code != protocol.CodeOK && b.onConflict != nil && at >= 0 && at < len(command.Conditions) {
		b.onConflict(command.Conditions[at])
	}
	return answer
}

// resolve returns a command's stored result. If there is none, it stores
// CodeGivenUp, so that the command is never applied.
func (b *batch) resolve(header protocol.Header) protocol.Answer {
	found, code := b.sessions.find(header)
	if code != protocol.CodeOK {
		return b.answer(protocol.Answer{Code: code})
	}
	if !found.answered {
		*found = slotOf(b.answer(protocol.Answer{Code: protocol.CodeGivenUp}))
	}
	return found.result()
}

// refresh renews a session's lease.
func (b *batch) refresh(session, index uint64) protocol.Answer {
	if !b.draft.refreshSession(session) {
		return b.answer(protocol.Answer{Code: protocol.CodeNotFound})
	}
	b.sessions.touch(session, index)
	return b.answer(protocol.Answer{})
}

// answer returns a with the tree's current revision filled in.
func (b *batch) answer(a protocol.Answer) protocol.Answer {
	a.Revision = b.draft.edit.Revision()
	return a
}
