package protocol

import (
	"fmt"

	"example.com/gstate/tree"
)

// CheckSettings returns a *LimitError if o writes something that exceeds the settings. Existing items may
// exceed a lowered limit, so removals and lifetime operations always pass. On-leave operations are
// checked when they are registered. used holds the size and operation count of the
// whole command.
func CheckSettings(s Settings, o Operation, used Settings) error {
	if s == (Settings{}) {
		return nil
	}
	for _, onLeave := range o.Leave {
		if err := CheckSettings(s, onLeave, used); err != nil {
			return err
		}
	}
	if !o.Kind.Grows() || o.Kind == OpDifference {
		return nil
	}
	used.includeWritten(o)
	for i, limit := range s.fields() {
		if got := *used.fields()[i]; *limit > 0 && got > *limit {
			return &LimitError{settingRules[i].name, int64(got), int64(*limit)}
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
		s.KeyBytes = max(s.KeyBytes, len(CreatedKey(0, 0)))
	}
	s.include(o.Value, len(o.ValuePath()))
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

// LimitError describes a write that exceeds a cluster setting or MaxCost.
type LimitError struct {
	Setting    string
	Has, Limit int64
}

// Error returns a message with the setting, the value that the write needs and the limit.
func (e *LimitError) Error() string {
	if e.Setting == costLimit {
		return fmt.Sprintf("%v: the write costs at least %d units of work, the limit (MaxCost) is %d; split it into several writes", tree.ErrTooLarge, e.Has, e.Limit)
	}
	return fmt.Sprintf("%v: the write needs %s = %d, but the cluster setting is %d; make the write smaller or raise the setting", tree.ErrTooLarge, e.Setting, e.Has, e.Limit)
}

// Unwrap returns tree.ErrTooLarge.
func (e *LimitError) Unwrap() error { return tree.ErrTooLarge }

// limitErrorOf is the inverse of limitValue in package fsm.
func limitErrorOf(value tree.Value) *LimitError {
	setting, _ := value.Get("setting")
	has, _ := value.Get("has")
	limit, _ := value.Get("limit")
	return &LimitError{setting.Str(), has.Int(), limit.Int()}
}

// CheckWrite returns the error that t would get for exceeding a fixed limit of
// [EncodeBody] or, in its Operations, one of the settings s. It assumes the longest
// header. It does not apply t, so it checks nothing that depends on the state, such as quotas.
func (s Settings) CheckWrite(t Transaction) error {
	body, err := EncodeBody(t)
	for i := 0; err == nil && i < len(t.Operations); i++ {
		err = CheckSettings(s, t.Operations[i], Settings{CommandBytes: len(body) + MaxHeaderBytes, Operations: len(t.Operations)})
	}
	return err
}
