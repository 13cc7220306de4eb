package records

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"example.com/gstate/cluster/internal/scenarios"
)

// toggle changes the name without making it longer each time.
func toggle(o org) (org, error) {
	if o.Name == "" {
		return org{Name: "Acme"}, nil
	}
	return org{}, nil
}

// BenchmarkBesideOrders times each typed call on a tenant with orders. With busy=true, another order is written
// between the call's read and its write, and the time includes that write.
func BenchmarkBesideOrders(b *testing.B) {
	for _, orders := range []int{0, 20_000, 50_000} {
		a := tenantOn(b, scenarios.OpenReal(b, 1, nil)[0])
		a.addOrders(orders)
		for _, busy := range []bool{false, true} {
			calls := typedCalls(a, toggle, func() {
				if busy {
					a.addOrder()
				}
			})
			for _, name := range slices.Sorted(maps.Keys(calls)) {
				b.Run(fmt.Sprintf("%s/orders=%d/busy=%t", name, orders, busy), func(b *testing.B) {
					scenarios.Must(a.Put(a.ctx, org{}))
					b.ReportAllocs()
					for b.Loop() {
						calls[name]()
					}
				})
			}
		}
	}
}
