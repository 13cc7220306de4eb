package zones

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// exchangeInterval is how often a member exchanges reports with all others.
const exchangeInterval = 2 * time.Second

// Exchanger keeps the Table of a member up to date.
type Exchanger struct {
	env   component.Env
	table *Table
	own   report
}

// NewExchanger returns the exchanger of a member in the given zone, which may be empty.
func NewExchanger(env component.Env, table *Table, zone string) *Exchanger {
	x := &Exchanger{env, table, report{map[string]string{env.Self: zone}, Process{Started: time.Now().UnixNano()}}}
	table.learn(env.Self, x.own)
	return x
}

// Run exchanges reports periodically and after each membership change, until ctx is done. It sends
// nothing while it knows of no zone: a member that has one begins the exchange.
func (x *Exchanger) Run(ctx context.Context) {
	for ctx.Err() == nil {
		_, _, changed := x.env.Members.Committed()
		others := slices.DeleteFunc(membership.IDs(x.env.Members.Latest()), func(id string) bool { return id == x.env.Self })
		if x.table.keepOnly(append(slices.Clip(others), x.env.Self)) {
			failed, _ := peer.All(ctx, x.env.Peers, others, func(ctx context.Context, id string) string {
				if x.exchange(ctx, id) != nil {
					return id
				}
				return ""
			})
			x.own.Unreachable = slices.DeleteFunc(failed, func(id string) bool { return id == "" })
			x.table.learn(x.env.Self, x.own)
		}
		select {
		case <-time.After(lifecycle.UntilTick(exchangeInterval)):
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (x *Exchanger) exchange(ctx context.Context, id string) error {
	response, err := x.env.Peers.Call(ctx, id, peer.KindZones, x.encode())
	if err != nil {
		return err
	}
	return x.receive(id, response)
}

// Serve stores the report of another member, and responds with this member's.
func (x *Exchanger) Serve(_ context.Context, from string, request []byte) ([]byte, error) {
	if err := x.receive(from, request); err != nil {
		return nil, err
	}
	return x.encode(), nil
}

func (x *Exchanger) encode() []byte {
	body, _ := json.Marshal(x.table.reportOf(x.env.Self)) // strings always marshal
	return body
}

func (x *Exchanger) receive(from string, body []byte) error {
	var r report
	if err := json.Unmarshal(body, &r); err != nil {
		return fmt.Errorf("%w: report of zones: %w", tree.ErrCorrupt, err)
	}
	maps.DeleteFunc(r.Zones, func(id, zone string) bool {
		return !x.env.Members.Has(id) || zone != "" && protocol.CheckZone(zone) != nil
	})
	x.table.learn(from, r)
	return nil
}
