package fsm

import (
	"cmp"
	"errors"
	"fmt"

	"example.com/gstate/tree"
)

// operateWithinLimits applies operation i of a command, if the cluster settings and
// the budget allow it.
func (d *Draft) operateWithinLimits(operations []Operation, i int, run *setRun) (result tree.Value, err error) {
	if limits := d.limits(); limits != (Settings{}) {
		used := Settings{CommandBytes: d.size, Operations: len(operations)}
		if d.staged {
			used = Settings{}
		}
		if err := limits.check(operations[i], used); err != nil {
			return tree.Value{}, err
		}
	}
	return d.operateWithinBudget(run.next(d, operations[i:]))
}

// operateWithinBudget applies o unless checkProtection or keptBy refuses it, or the command has exceeded MaxCost. A removal
// is exempt from that limit, except when it has to examine lifetimes that the same change created.
func (d *Draft) operateWithinBudget(o Operation) (result tree.Value, err error) {
	if removal := o.Kind == OpRemove || o.Kind == OpDelete; !removal || len(d.newRecords) > 0 {
		if err := d.cost.spend(0); err != nil {
			return tree.Value{}, err
		}
	}
	kept, err := d.keptBy(&o)
	err = cmp.Or(d.checkProtection(o, kept), err)
	switch {
	case err != nil:
		return tree.Value{}, err
	case len(kept) > 0:
		return tree.Value{}, d.putAround(o, kept)
	}
	return d.operate(o)
}

// check returns a *limitError if o writes something that exceeds the settings. Existing items may
// exceed a lowered limit, so removals and lifetime operations always pass. On-leave operations are
// checked when they are registered. used holds the size and operation count of the
// whole command.
func (s Settings) check(o Operation, used Settings) error {
	if s == (Settings{}) {
		return nil
	}
	for _, onLeave := range o.Leave {
		if err := s.check(onLeave, used); err != nil {
			return err
		}
	}
	if !o.Kind.grows() || o.Kind == OpDifference {
		return nil
	}
	used.includeWritten(o)
	for i, limit := range s.fields() {
		if got := *used.fields()[i]; *limit > 0 && got > *limit {
			return &limitError{settingRules[i].name, int64(got), int64(*limit)}
		}
	}
	return nil
}

// includeWritten raises the fields of s to the smallest limits that would allow o.
func (s *Settings) includeWritten(o Operation) {
	for _, key := range o.Path {
		s.KeyBytes = max(s.KeyBytes, len(key))
	}
	if o.Kind == OpCreate {
		s.KeyBytes = max(s.KeyBytes, len(createdKey(0, 0)))
	}
	s.include(o.Value, len(o.valuePath()))
}

// include raises the fields of s to the smallest limits that would allow v at the
// given depth.
func (s *Settings) include(v tree.Value, depth int) {
	s.Depth = max(s.Depth, depth)
	if v.Kind() == tree.String || v.Kind() == tree.Bytes {
		s.ValueBytes = max(s.ValueBytes, v.Len())
	}
	for _, element := range v.Elements() {
		s.include(element, depth+1)
	}
	for key, member := range v.Members() {
		s.KeyBytes = max(s.KeyBytes, len(key))
		s.include(member, depth+1)
	}
}

// limitError describes a write that exceeds a cluster setting or MaxCost.
type limitError struct {
	setting    string
	has, limit int64
}

// Error returns a message with the setting, the value that the write needs and the limit.
func (e *limitError) Error() string {
	if e.setting == costLimit {
		return fmt.Sprintf("%v: the write costs at least %d units of work, the limit (MaxCost) is %d; split it into several writes", tree.ErrTooLarge, e.has, e.limit)
	}
	return fmt.Sprintf("%v: the write needs %s = %d, but the cluster setting is %d; make the write smaller or raise the setting", tree.ErrTooLarge, e.setting, e.has, e.limit)
}

// Unwrap returns tree.ErrTooLarge.
func (e *limitError) Unwrap() error { return tree.ErrTooLarge }

// limitValue encodes a *limitError for Answer.Results. It returns nil for other
// errors.
func limitValue(err error) []tree.Value {
	e, ok := errors.AsType[*limitError](err)
	if !ok {
		return nil
	}
	return []tree.Value{tree.ObjectValue(map[string]tree.Value{
		"setting": tree.StringValue(e.setting), "has": tree.IntValue(e.has), "limit": tree.IntValue(e.limit),
	})}
}

// limitErrorOf is the inverse of limitValue.
func limitErrorOf(value tree.Value) *limitError {
	setting, _ := value.Get("setting")
	has, _ := value.Get("has")
	limit, _ := value.Get("limit")
	return &limitError{setting.Str(), has.Int(), limit.Int()}
}

// CheckWrite returns the error that t would get for exceeding a fixed limit of
// [EncodeBody] or, in its Operations, one of the settings s. It assumes the longest
// header. It does not apply t, so it checks nothing that depends on the state, such as quotas.
func (s Settings) CheckWrite(t Transaction) error {
	body, err := EncodeBody(t)
	for i := 0; err == nil && i < len(t.Operations); i++ {
		err = s.check(t.Operations[i], Settings{CommandBytes: len(body) + MaxHeaderBytes, Operations: len(t.Operations)})
	}
	return err
}
