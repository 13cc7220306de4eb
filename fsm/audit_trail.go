package fsm

import (
	"cmp"
	"encoding/binary"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The audit trail is a branch of the settings tree. Snapshots and checkpoints therefore cover it, and restores,
// reverts and compactions leave it alone. It is not part of State.Memory, so a record never needs room.
//
//	audit.last                    the sequence number of the last record
//	audit.time                    the time of the last record
//	audit.ids                     the IDs of the last actions, 8 bytes each
//	audit.announced               the term, and the record, of an announced membership change
//	audit.CLASS.AUTHOR.ACTION.N   the record with the sequence number N
const (
	settingAudit                                   = "audit"
	auditLast, auditTime, auditIDs, auditAnnounced = "last", "time", "ids", "announced"
	// clusterClass holds the records of clusterActions, and dataClass all others.
	clusterClass, dataClass = "cluster", "data"
	// rememberedIDs is the number of later actions after which an ID is forgotten.
	rememberedIDs = 512
)

// MaxAuditRecords is the number of records that the audit trail keeps of the actions that concern the whole
// cluster. It keeps as many again of all other actions.
const MaxAuditRecords = 1000

// AuditRecord is one record of the audit trail.
type AuditRecord struct {
	// Sequence numbers the records from 1. A missing number is that of a discarded record.
	Sequence uint64
	// Time is the leader's clock in microseconds since the Unix epoch. It never decreases.
	Time int64
	// Revision is the tree's revision after the action.
	Revision uint64
	// Author is that of the command.
	Author string
	// Action is what was done.
	Action protocol.Action
}

func appendAuditRecord(dst []byte, r AuditRecord) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.Time)), r.Revision)
	return protocol.AppendAction(protocol.AppendAuditText(dst, r.Author), r.Action)
}

func decodeAuditRecord(d *protocol.Decoder, sequence uint64) AuditRecord {
	return AuditRecord{sequence, int64(d.Uvarint()), d.Uvarint(), d.AuditText(MaxAuthorBytes), d.Action()}
}

func auditItem(settings *tree.Tree, key string) tree.Item {
	audit, _ := settings.Root().Child(settingAudit)
	item, _ := audit.Child(key)
	return item
}

// LastAudited returns the sequence number of the last record of the audit trail, or 0. It takes constant time.
func (s State) LastAudited() uint64 { return uint64(auditItem(s.Settings, auditLast).Value().Int()) }

// auditedIn reports whether the action with the given ID was recorded recently.
func auditedIn(settings *tree.Tree, id uint64) bool {
	for ids := auditItem(settings, auditIDs).Value().Bytes(); len(ids) >= 8; ids = ids[8:] {
		if binary.BigEndian.Uint64(ids) == id {
			return true
		}
	}
	return false
}

// AuditTrail returns the records with after < Sequence <= last, newest first.
func (s State) AuditTrail(after, last uint64) iter.Seq[AuditRecord] {
	settings := s.Settings // the iterator must not retain the whole state
	return func(yield func(AuditRecord) bool) {
		type stored struct {
			sequence uint64
			item     tree.Item
		}
		var found []stored
		for _, class := range []string{clusterClass, dataClass} {
			for _, actions := range auditItem(settings, class).Children() {
				for _, records := range actions.Children() {
					for key, item := range records.Children() {
						if sequence, _ := strconv.ParseUint(key, 10, 64); after < sequence && sequence <= last {
							found = append(found, stored{sequence, item})
						}
					}
				}
			}
		}
		slices.SortFunc(found, func(a, b stored) int { return cmp.Compare(b.sequence, a.sequence) })
		for _, f := range found {
			if d := (protocol.Decoder{Rest: f.item.Value().Bytes()}); !yield(decodeAuditRecord(&d, f.sequence)) {
				return
			}
		}
	}
}

// auditWrite records the actions of a write that has just been executed for the first time.
func (d *Draft) auditWrite(c *protocol.Command, answer *protocol.Answer) {
	operations := c.Operations
	if answer.Else {
		operations = c.Else
	}
	if d.level < protocol.AuditLevel || answer.Code != protocol.CodeOK || c.Kind == protocol.KindApply && len(operations) == 0 {
		return
	}
	for _, a := range append(protocol.ImpliedActions(operations), c.Actions...) {
		d.audit(d.recordOf(a))
	}
}

// recordOf returns the record for an action of the current command.
func (d *Draft) recordOf(a protocol.Action) AuditRecord {
	return AuditRecord{Time: max(d.time, d.proposed), Author: strings.ToValidUTF8(d.author, "?"), Action: a}
}

// announce stores a membership change until the next configuration entry. Such an entry has neither a time nor
// an author, and a record that followed it would be lost if the leader failed in between.
func (d *Draft) announce(a protocol.Action, term uint64) {
	d.writeSetting(tree.Path{settingAudit, auditAnnounced}, tree.BytesValue(appendAuditRecord(binary.AppendUvarint(nil, term), d.recordOf(a))))
}

// auditConfiguration records the announced change if a configuration entry of the same leader makes it.
func (d *Draft) auditConfiguration(log *raft.Log) {
	announced := auditItem(d.settings, auditAnnounced)
	if !announced.Exists() {
		return
	}
	d.writeSetting(tree.Path{settingAudit, auditAnnounced}, tree.NullValue())
	stored := protocol.Decoder{Rest: announced.Value().Bytes()}
	if term, r := stored.Uvarint(), decodeAuditRecord(&stored, 0); term == log.Term && holdsIn(r.Action, raft.DecodeConfiguration(log.Data)) {
		d.audit(r)
	}
}

// holdsIn reports whether a configuration has the result of a membership change.
func holdsIn(a protocol.Action, configuration raft.Configuration) bool {
	for _, server := range configuration.Servers {
		if string(server.ID) != a.Arguments["member"] {
			continue
		}
		switch a.Name {
		case protocol.ActionMemberAdd, protocol.ActionMemberMove:
			return string(server.Address) == a.Arguments["address"]
		case protocol.ActionMemberPromote, protocol.ActionMemberDemote:
			return (server.Suffrage == raft.Voter) == (a.Name == protocol.ActionMemberPromote)
		}
		return false
	}
	return a.Name == protocol.ActionMemberRemove
}

// audit adds a record to the trail, unless its action is already there. MaxAuditRecords bounds the work.
func (d *Draft) audit(r AuditRecord) {
	edit := d.settings.Edit()
	set := func(value tree.Value, keys ...string) {
		d.lifetimes.must(edit.Set(append(tree.Path{settingAudit}, keys...), value))
	}
	if id := r.Action.ID; id != 0 {
		if auditedIn(d.settings, id) {
			return
		}
		ids := binary.BigEndian.AppendUint64(auditItem(d.settings, auditIDs).Value().Bytes(), id)
		set(tree.BytesValue(ids[max(0, len(ids)-8*rememberedIDs):]), auditIDs)
	}
	class := dataClass
	if slices.Contains(clusterActions, r.Action.Name) {
		class = clusterClass
	}
	if victim := auditVictim(auditItem(d.settings, class)); victim != nil {
		d.lifetimes.must(edit.Remove(append(tree.Path{settingAudit, class}, victim...)))
	}
	sequence := auditItem(d.settings, auditLast).Value().Int() + 1
	r.Time, r.Revision = max(r.Time, auditItem(d.settings, auditTime).Value().Int()), d.edit.Revision()
	set(tree.IntValue(sequence), auditLast)
	set(tree.IntValue(r.Time), auditTime)
	// The prefix makes any name an ordinary key.
	set(tree.BytesValue(appendAuditRecord(nil, r)), class, "="+r.Author, "="+r.Action.Name, strconv.FormatInt(sequence, 10))
	d.settings = edit.Tree()
}

// auditVictim returns the path, within a class, of what must be removed to make room for a record, or nil. The
// author with the most records loses the oldest record of its most frequent action, so that a flood displaces
// itself. Among equals the oldest record goes.
func auditVictim(class tree.Item) (victim tree.Path) {
	total, most := 0, 0
	for _, actions := range class.Children() {
		count := actions.Count() - actions.Len()
		total, most = total+count, max(most, count)
	}
	if total < MaxAuditRecords {
		return nil
	}
	longest, oldest := 0, uint64(math.MaxUint64)
	for author, actions := range class.Children() {
		if actions.Count()-actions.Len() < most {
			continue
		}
		for action, records := range actions.Children() {
			for key := range records.Children() { // in numeric order
				if sequence, _ := strconv.ParseUint(key, 10, 64); records.Len() > longest || records.Len() == longest && sequence < oldest {
					longest, oldest, victim = records.Len(), sequence, append(victim[:0], author, action, key)
				}
				break
			}
		}
	}
	switch { // a group goes with its last record
	case most == 1:
		return victim[:1]
	case longest == 1:
		return victim[:2]
	}
	return victim
}

var clusterActions = []string{
	protocol.ActionMemberAdd, protocol.ActionMemberMove, protocol.ActionMemberPromote, protocol.ActionMemberDemote, protocol.ActionMemberRemove, protocol.ActionLeaderTransfer,
	protocol.ActionSettings, protocol.ActionQuotaSet, protocol.ActionQuotaRemove, protocol.ActionCompact, protocol.ActionBackup, protocol.ActionRestore,
}
