package typed

import (
	"errors"
	"math"
	"net/netip"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

type uniqueKinds struct {
	Text   string        `json:"text,omitzero"`
	Count  uint64        `json:"count,omitzero"`
	Quoted int64         `json:"quoted,string,omitzero"`
	Ratio  float32       `json:"ratio,omitzero"`
	Zero   int           `json:"zero"`
	At     time.Time     `json:"at,omitzero"`
	Wait   time.Duration `json:"wait,omitzero"`
	IP     netip.Addr    `json:"ip,omitzero"`
	Hash   []byte        `json:"hash,omitzero"`
	ID     [4]byte       `json:"id,omitzero"`
	Tags   []string      `json:"tags,omitzero"`
}

// The members check the commit without the Go type, from the text of the filter.
func TestCommitNoticesAUniqueValueOfEachKind(t *testing.T) {
	atBothLevels(t, func(t *testing.T, v *testcluster.Virtual) {
		ctx, node := t.Context(), v.Node(v.Leader())
		for i, test := range []struct {
			field string
			value uniqueKinds
		}{
			{"text", uniqueKinds{Text: `"$key" \ <é>` + "\x00\n"}},
			{"text", uniqueKinds{Text: "2026-03-01"}},
			{"text", uniqueKinds{Text: "2026-03-01T01:00:00+01:00"}},
			{"text", uniqueKinds{Text: "1s"}},
			{"text", uniqueKinds{Text: strings.Repeat("x", 100_000)}},
			{"count", uniqueKinds{Count: math.MaxUint64}},
			{"quoted", uniqueKinds{Quoted: 1<<53 + 1}},
			{"ratio", uniqueKinds{Ratio: 0.1}},
			{"zero", uniqueKinds{}},
			{"at", uniqueKinds{At: time.Date(2026, 3, 1, 0, 0, 0, 1, time.FixedZone("", 3600))}},
			{"wait", uniqueKinds{Wait: time.Second}},
			{"ip", uniqueKinds{IP: netip.IPv6Loopback()}},
			{"hash", uniqueKinds{Hash: []byte{0, 255}}},
			{"id", uniqueKinds{ID: [4]byte{1}}},
			{"tags", uniqueKinds{Tags: []string{"a", "b"}}},
		} {
			all := cluster.NewMap[uniqueKinds](node, tree.Path{"all"}).Unique(test.field)
			scenarios.MustApply(t, node, cluster.Put(all.Path(), map[string]uniqueKinds{"other": {Zero: 1}}))
			runs := 0
			var winner error
			_, loser := node.Transact(ctx, func(tx *cluster.Tx) error {
				runs++
				if runs == 1 {
					_, winner = all.Put(ctx, "winner", test.value)
				}
				return all.Ref("loser").PutIn(tx, test.value)
			})
			if winner != nil || !errors.Is(loser, cluster.ErrDuplicate) {
				t.Errorf("case %d, %s: the writers got %.300v and %.300v", i, test.field, winner, loser)
			}
		}
	})
}
