package fsm

import (
	"errors"
	"fmt"

	"example.com/gstate/tree"
)

// operateWithinLimits makes one of so many operations of a command, if the settings of the
// cluster allow what it writes.
func (d *Draft) operateWithinLimits(o Operation, operations int) (result tree.Value, err error) {
	if err := d.agreed().limits.check(o, Settings{CommandBytes: d.size, Operations: operations}); err != nil {
		return tree.Value{}, err
	}
	return d.operate(o)
}

// check returns a *limitError if what an operation writes is beyond the settings. What is
// there may be, since they were greater: it can still be removed, and all that is about
// lives passes. Operations for when an item leaves are looked at when they are given.
// has is what the command as a whole needs.
func (s Settings) check(o Operation, has Settings) error {
	if s == (Settings{}) {
		return nil
	}
	for _, leave := range o.Leave {
		if err := s.check(leave, has); err != nil {
			return err
		}
	}
	if !o.Kind.grows() || o.Kind == OpDifference {
		return nil
	}
	has.includeWritten(o)
	for i, limit := range s.fields() {
		if got := *has.fields()[i]; *limit > 0 && got > *limit {
			return &limitError{settingRules[i].name, int64(got), int64(*limit)}
		}
	}
	return nil
}

// includeWritten raises the settings to what an operation writes.
func (s *Settings) includeWritten(o Operation) {
	for _, key := range o.Path {
		s.KeyBytes = max(s.KeyBytes, len(key))
	}
	if o.Kind == OpCreate {
		s.KeyBytes = max(s.KeyBytes, len(createdKey(0, 0)))
	}
	s.include(o.Value, len(o.valuePath()))
}

// include raises the settings to what a value needs that stands beneath so many keys.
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

// limitError is a write that is beyond a setting of the cluster.
type limitError struct {
	setting    string
	has, limit int64
}

// Error names the setting, what the write has and the limit.
func (e *limitError) Error() string {
	return fmt.Sprintf("%v: the write needs %s = %d, but the cluster setting is %d; make the write smaller or raise the setting", tree.ErrTooLarge, e.setting, e.has, e.limit)
}

// Unwrap returns tree.ErrTooLarge.
func (e *limitError) Unwrap() error { return tree.ErrTooLarge }

// limitValue is the form in which an answer has the refusal: none for other errors.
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
