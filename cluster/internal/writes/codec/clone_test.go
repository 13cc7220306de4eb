package codec

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"example.com/gstate/tree"
)

type promoted struct{ Names []string }

type nested struct {
	*promoted
	Lists  map[string][]*int
	Any    any
	Pair   [2][]int
	Amount *big.Int
	Raw    json.RawMessage
	Empty  []int
	Nil    map[string]int
}

func newNested() nested {
	return nested{
		promoted: &promoted{[]string{"a"}}, Lists: map[string][]*int{"a": {new(1)}}, Any: map[string]any{"a": []any{1}},
		Pair: [2][]int{{1}}, Amount: big.NewInt(1), Raw: json.RawMessage("1"), Empty: []int{},
	}
}

func TestCloneSharesNothingThatIsStored(t *testing.T) {
	original := newNested()
	cloned := Clone(original)
	if !reflect.DeepEqual(cloned, original) {
		t.Fatalf("got %+v, want %+v", cloned, original)
	}
	cloned.Names[0], *cloned.Lists["a"][0], cloned.Pair[0][0], cloned.Raw[0] = "b", 2, 2, '2'
	cloned.Any.(map[string]any)["a"].([]any)[0] = 2
	cloned.Amount.SetInt64(2)
	if !reflect.DeepEqual(original, newNested()) {
		t.Errorf("the original has become %+v", original)
	}
}

func TestCloneKeepsIdentities(t *testing.T) {
	type handles struct {
		Log      *slog.Logger
		Err      error
		At       time.Time
		Host     netip.Addr
		Excluded *int `json:"-"`
		private  *int
	}
	original := handles{slog.Default(), io.EOF, time.Now(), netip.MustParseAddr("fe80::1%eth0"), new(1), new(1)}
	cloned := Clone(original)
	if cloned != original || !errors.Is(cloned.Err, io.EOF) {
		t.Errorf("got %+v, want %+v", cloned, original)
	}
	if NeedsClone(reflect.TypeFor[struct {
		At    time.Time
		Value tree.Value
		Pair  [2]netip.Prefix
		cache map[string]int
	}]()) {
		t.Error("a struct without stored references needs a clone")
	}
}

func TestCloneOfACycleEnds(t *testing.T) {
	type ring struct{ Left, Right *ring }
	r := new(ring)
	r.Left, r.Right = r, r
	if Clone(r) == r {
		t.Error("the first level is shared")
	}
}

// token hides its content.
type token struct{ text string }

func (token) MarshalText() ([]byte, error)       { return []byte("***"), nil }
func (k *token) UnmarshalText(text []byte) error { k.text = string(text); return nil }

// toggle stores an unexported field, and overwrites itself when it is read.
type toggle struct {
	Name  string
	on    bool
	label string
}

type storedToggle struct {
	Name string
	On   bool
}

func (g toggle) MarshalJSON() ([]byte, error) { return json.Marshal(storedToggle{g.Name, g.on}) }
func (g *toggle) UnmarshalJSON(text []byte) error {
	stored := storedToggle{g.Name, g.on}
	err := json.Unmarshal(text, &stored)
	*g = toggle{Name: stored.Name, on: stored.On}
	return err
}

func TestRestoreUnstoredOverridesNothingThatIsStored(t *testing.T) {
	type step struct {
		N    int
		unit string
	}
	type config struct {
		Token  token
		Toggle *toggle
		At     time.Time
		Steps  []step
		ByName map[string]step
	}
	zone := time.FixedZone("east", 3600)
	fallback := func() config {
		return config{token{"key"}, &toggle{"a", true, "label"}, time.Unix(0, 0).In(zone), []step{{1, "s"}}, map[string]step{"a": {1, "s"}}}
	}
	for stored, change := range map[string]func(*config){
		`{}`:                            func(*config) {},
		`{"Token":"new"}`:               func(c *config) { c.Token.text = "new" },
		`{"Toggle":{"On":false}}`:       func(c *config) { c.Toggle.on = false },
		`{"Toggle":null}`:               func(c *config) { c.Toggle = nil },
		`{"At":"2001-02-03T04:05:06Z"}`: func(c *config) { c.At = time.Date(2001, 2, 3, 4, 5, 6, 0, time.UTC) },
		`{"Steps":[{"N":2}]}`:           func(c *config) { c.Steps = []step{{N: 2}} },
		`{"ByName":{"a":{"N":2}}}`:      func(c *config) { c.ByName["a"] = step{N: 2} },
	} {
		original, want := fallback(), fallback()
		change(&want)
		got, err := Copy(original)
		roundTrip, _ := Copy(original)
		err = errors.Join(err, json.Unmarshal([]byte(stored), &got))
		RestoreUnstored(&got, roundTrip, original)
		if err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(original, fallback()) {
			t.Errorf("%s: got %+v, %v, want %+v", stored, got, err, want)
		}
	}
}
