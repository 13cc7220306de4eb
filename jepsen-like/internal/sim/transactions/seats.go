package transactions

import (
	"context"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const seats = 6

var seatsPath = tree.Path{"seats"}

// holdersPath returns the path of the number of bookings of a seat.
func holdersPath(seat string) tree.Path { return seatsPath.Child(seat).Child("holders") }

// seatFinder returns a free seat, if it finds one.
type seatFinder func(tx *cluster.Tx) (seat string, found bool)

// firstFreeSeat uses a query. After a booking in the same transaction, its result depends on a seat that the same
// query on the committed tree does not return.
func firstFreeSeat(tx *cluster.Tx) (string, bool) {
	query, err := tree.Subtree(seatsPath).Select(tree.Keys().Where(tree.Field("holders").Equals(0)).Limit(1))
	if err != nil {
		panic(err) // the query is constant
	}
	found, _ := tx.Query(query)
	for _, key := range found.Elements() {
		return key.Str(), true
	}
	return "", false
}

// searchFreeSeat returns a finder that uses Map.FindIn. Each order is validated in another way.
func searchFreeSeat(c *world.Client) seatFinder {
	type seat struct {
		Holders int `json:"holders"`
	}
	search := cluster.Search{
		Where:   tree.Field("holders").Equals(0),
		OrderBy: []string{"", "holders"}[c.Random.IntN(2)], Descending: c.Random.IntN(2) == 0, Limit: 1,
	}
	return func(tx *cluster.Tx) (string, bool) {
		page, err := cluster.NewMap[seat](nil, seatsPath).FindIn(tx, search) // a node would only supply indexes
		if err != nil {
			c.Find("a search for a seat failed: %v", err)
		}
		if len(page.Entries) == 0 {
			return "", false
		}
		return page.Entries[0].Key, true
	}
}

// onlySeat returns a finder that reads one seat.
func onlySeat(seat string) seatFinder {
	return func(tx *cluster.Tx) (string, bool) {
		holders, _ := tx.Get(holdersPath(seat))
		return seat, holders.Int() == 0
	}
}

// changeSeats frees all seats, books a random one, or books the first few that are free.
func changeSeats(ctx context.Context, c *world.Client, n world.Node) error {
	switch c.Choose("seats", 2, 3, 3, 2) {
	case 0:
		var ops []cluster.Op
		for seat := range seats {
			ops = append(ops, cluster.Put(holdersPath(fmt.Sprint(seat)), 0))
		}
		_, err := n.Apply(ctx, ops...)
		return err
	case 1:
		return bookSeats(ctx, c, n, 1, onlySeat(fmt.Sprint(c.Random.IntN(seats))))
	case 3:
		return bookSeats(ctx, c, n, 1+c.Random.IntN(3), searchFreeSeat(c))
	}
	return bookSeats(ctx, c, n, 2+c.Random.IntN(2), firstFreeSeat)
}

// bookSeats books up to count seats in one transaction. The results of its increments show whether they were free at the commit.
func bookSeats(ctx context.Context, c *world.Client, n world.Node, count int, find seatFinder) error {
	var booked []string
	result, err := n.Recipes().Transact(ctx, func(tx *cluster.Tx) error {
		for booked = nil; len(booked) < count; {
			seat, found := find(tx)
			if !found {
				break
			}
			if err := tx.Do(cluster.Add(holdersPath(seat), 1)); err != nil {
				return err
			}
			booked = append(booked, seat)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for i, seat := range booked {
		if holders := result.Value(i).Int(); holders != 1 {
			c.Violate("a transaction's reads are validated, also after its own writes",
				"the booking of the free seats %v left seat %s with %d holders at revision %d; want 1", booked, seat, holders, result.Revision)
		}
	}
	return nil
}
