package protocol

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"example.com/gstate/tree"
)

// An action reaches the audit trail (fsm/audit_trail.go) in one of four ways:
//
//   - An operation that changes a setting or a quota, or compacts the history, implies it.
//   - A write carries it, and it is recorded if the write succeeds.
//   - A KindAudit command reports it, because it has happened outside the log.
//   - A KindAnnounce command announces it, and the next configuration entry makes it true.

// The names of the actions that concern the whole cluster. Other actions never displace their records.
const (
	ActionMemberAdd      = "member.add"
	ActionMemberMove     = "member.move"
	ActionMemberPromote  = "member.promote"
	ActionMemberDemote   = "member.demote"
	ActionMemberRemove   = "member.remove"
	ActionLeaderTransfer = "leader.transfer"
	ActionSettings       = "settings.set"
	ActionQuotaSet       = "quota.set"
	ActionQuotaRemove    = "quota.remove"
	ActionCompact        = "history.compact"
	ActionBackup         = "backup.download"
	ActionRestore        = "backup.restore"
)

const (
	// maxActionBytes limits the encoding of an Action, and maxNameBytes its name and those of its arguments.
	maxActionBytes, maxNameBytes = 1024, 40
	maxArguments                 = 16
	// maxCarried is the number of actions that a write can carry, and maxImplied the number that it can imply.
	maxCarried, maxImplied = 2, 64
	// auditTag precedes each action that a write carries.
	auditTag = 'a'
)

// Action describes an administrative action for the audit trail. [NewAction] returns a valid one.
type Action struct {
	// ID, unless it is 0, identifies the action, so that it is recorded once although it is sent repeatedly.
	ID uint64
	// Name says what was done, such as "quota.set".
	Name string
	// Arguments are the details. They must not be modified.
	Arguments map[string]string
}

// NewAction returns an action that fits the limits: names of 40 bytes, the first 16 arguments in alphabetical
// order, and 1 KiB in all. It shortens the longest values first, and ends a shortened text with "…".
func NewAction(id uint64, name string, arguments map[string]string) Action {
	a := Action{ID: id, Name: cmp.Or(shorten(name, maxNameBytes), "unnamed"), Arguments: map[string]string{}}
	names := slices.Sorted(maps.Keys(arguments))
	for limit := maxActionBytes; ; limit = limit * 3 / 4 {
		for _, name := range names[:min(len(names), maxArguments)] {
			a.Arguments[shorten(name, maxNameBytes)] = shorten(arguments[name], limit)
		}
		if len(AppendAction(nil, a)) <= maxActionBytes {
			return a
		}
	}
}

// shorten returns text as valid UTF-8 of at most limit bytes.
func shorten(text string, limit int) string {
	const ellipsis = "…"
	if len(text) <= limit {
		return strings.ToValidUTF8(text, "?")
	}
	end := limit - len(ellipsis)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.ToValidUTF8(text[:end], "?") + ellipsis
}

// ImpliedActions returns the actions that the audit trail records when operations are applied. Of more than
// 64, the last one has the number of the others as the argument "omitted".
func ImpliedActions(operations []Operation) (actions []Action) {
	omitted := 0
	for i := range operations {
		switch o := &operations[i]; {
		case o.Kind != OpSettings && o.Kind != OpQuota && o.Kind != OpCompactHistory:
		case len(actions) == maxImplied:
			omitted++
		default:
			actions = append(actions, o.impliedAction())
		}
	}
	if omitted > 0 {
		last := &actions[maxImplied-1]
		last.Arguments["omitted"] = strconv.Itoa(omitted)
		*last = NewAction(0, last.Name, last.Arguments)
	}
	return actions
}

func (o Operation) impliedAction() Action {
	if o.Kind == OpCompactHistory {
		return NewAction(0, ActionCompact, map[string]string{"revision": strconv.FormatInt(o.Value.Int(), 10)})
	}
	name, arguments := ActionSettings, map[string]string{}
	for field, value := range o.Value.Members() {
		if value.Kind() == tree.String {
			arguments[field] = value.Str()
		} else {
			arguments[field] = strconv.FormatInt(value.Int(), 10)
		}
	}
	if o.Kind == OpQuota {
		quota, _ := QuotaOf(o.Path, o.Value)
		name, arguments["path"] = ActionQuotaSet, quota.text(auditPath)
		delete(arguments, quotaWildcards)
		if quota.Quota == (Quota{}) {
			name = ActionQuotaRemove
		}
	}
	return NewAction(0, name, arguments)
}

// auditPath returns path as dotted text. Replicas must agree on it, so unlike tree.Path.String it
// depends on no Unicode table: it quotes every key that is not a plain ASCII word.
func auditPath(path tree.Path) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"
	keys := slices.Clone(path)
	for i, key := range keys {
		if key == "" || key == "_" || strings.Trim(key, plain) != "" {
			keys[i] = `"` + strings.ReplaceAll(strings.ReplaceAll(key, `\`, `\\`), `"`, `\"`) + `"`
		}
	}
	return strings.Join(keys, ".")
}

// AppendActions appends up to two valid actions to the body of a write, after its [Key] if it has one. They are
// recorded if the write succeeds, unless it takes a branch without operations. If the command would exceed
// [MaxCommandBytes], AppendActions returns body and false.
func AppendActions(body []byte, actions ...Action) ([]byte, bool) {
	extended := slices.Clip(body)
	for _, a := range actions {
		extended = AppendAction(append(extended, auditTag), a)
	}
	if len(extended) > MaxCommandBytes-MaxHeaderBytes {
		return body, false
	}
	return extended, true
}

// EncodeAction returns an encoded [KindAudit] or [KindAnnounce] command for a valid action.
func EncodeAction(kind Kind, author string, a Action) []byte {
	return AppendAuthoredCommand(nil, kind, Header{}, author, AppendAction(nil, a))
}

// AppendAction appends the encoding of a to dst.
func AppendAction(dst []byte, a Action) []byte {
	dst = AppendAuditText(binary.AppendUvarint(dst, a.ID), a.Name)
	dst = binary.AppendUvarint(dst, uint64(len(a.Arguments)))
	for _, name := range slices.Sorted(maps.Keys(a.Arguments)) {
		dst = AppendAuditText(AppendAuditText(dst, name), a.Arguments[name])
	}
	return dst
}

// AppendAuditText appends the length of text, and text, to dst.
func AppendAuditText(dst []byte, text string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// AuditText reads UTF-8 text of at most limit bytes.
func (d *Decoder) AuditText(limit int) string {
	text := d.Bytes(d.Uvarint())
	if len(text) > limit || !utf8.Valid(text) {
		d.Fail(fmt.Errorf("%w: text of an audited action is not UTF-8 of at most %d bytes", tree.ErrInvalid, limit))
		return ""
	}
	return string(text)
}

// Action reads what [AppendAction] has written.
func (d *Decoder) Action() Action {
	before := len(d.Rest)
	a := Action{ID: d.Uvarint(), Name: d.AuditText(maxNameBytes), Arguments: map[string]string{}}
	names := ReadList(d, maxArguments, func(d *Decoder) string {
		name := d.AuditText(maxNameBytes)
		a.Arguments[name] = d.AuditText(maxActionBytes)
		return name
	})
	if a.Name == "" || before-len(d.Rest) > maxActionBytes || len(names) != len(a.Arguments) || !slices.IsSorted(names) {
		d.Fail(fmt.Errorf("%w: an audited action needs a name, sorted arguments and at most %d bytes", tree.ErrInvalid, maxActionBytes))
	}
	return a
}

// actions reads the actions at the end of a command.
func (d *Decoder) actions(kind Kind) (actions []Action) {
	switch kind {
	case KindAudit, KindAnnounce:
		return []Action{d.Action()}
	case KindApply, KindApplyStaged, KindRestoreAt, KindRevert:
		for len(d.Rest) > 0 && d.Rest[0] == auditTag && len(actions) < maxCarried {
			d.byte()
			actions = append(actions, d.Action())
		}
	}
	return actions
}

// ActionBytes returns the encoded size of the actions that c carries. Settings.CommandBytes excludes it.
func (c *Command) ActionBytes() (size int) {
	for _, a := range c.Actions {
		size += 1 + len(AppendAction(nil, a))
	}
	return size
}
