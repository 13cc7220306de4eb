package derived

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// limits is a setting that is stored as the child "a".
type limits struct {
	Age  int    `json:"age"`
	Team string `json:"team"`
}

func (l limits) Validate() error {
	if l.Age == 50 {
		return errors.New("too old")
	}
	return nil
}

var (
	settingPath   = root.Child("a")
	defaultLimits = limits{Age: -1, Team: "none"}
)

// limitsOf returns the setting that t stores, and whether that is a good value.
func limitsOf(t *tree.Tree) (limits, bool) {
	value := defaultLimits
	item, exists := t.Get(settingPath)
	if !exists {
		return value, true
	}
	good := decodes(item.Value(), &value) && value.Validate() == nil
	return value, good
}

// checkSetting compares a setting with the last good value.
func (w *world) checkSetting(t *tree.Tree, got limits, gotErr error) error {
	want, good := limitsOf(t)
	if good != (gotErr == nil) {
		return fmt.Errorf("the error is %v for %v", gotErr, want)
	}
	if good {
		return equal(got, want)
	}
	// If the history lacks the last good value, a setting keeps the one that it last returned.
	lacks := !w.hasHistory
	for i, past := range slices.Backward(w.past) {
		lacks = lacks || i < w.restored || len(w.past)-i > 16
		if want, good = limitsOf(past); good && (got == want || !lacks) {
			break
		}
	}
	return equal(got, want)
}

func (s site) settings() {
	setting := cluster.NewSetting(s.node, settingPath, defaultLimits)
	s.add("Setting.Get").check = func(t *tree.Tree) error {
		value, err := setting.Get()
		return s.checkSetting(t, value, err)
	}

	for mode, options := range modes {
		var last limits
		var lastErr error
		o := s.add("Setting.Watch, " + mode)
		o.check = func(t *tree.Tree) error { return s.checkSetting(t, last, lastErr) }
		o.maxLag = 2 * time.Second // for the search in the history
		s.watchers.Go(func() {
			for event, err := range cluster.NewSetting(s.node, settingPath, defaultLimits).Watch(s.watching, options...) {
				if err != nil && !errors.Is(err, cluster.ErrWrongKind) && !errors.Is(err, cluster.ErrInvalid) {
					o.fail(s.watching, err)
					return
				}
				o.update(func() error { last, lastErr = event.Value, err; return nil })
			}
		})
	}
}
