//go:build unix && cgo

package sqlite

import (
	"fmt"
	"math/rand/v2"
)

type account struct {
	Email    string `json:"email"`
	Name     string `json:"name"`
	Team     string `json:"team"`
	Plan     string `json:"plan"`
	Created  int64  `json:"created"`
	Balance  int64  `json:"balance"`
	Logins   int    `json:"logins"`
	Verified bool   `json:"verified"`
}

type row struct {
	key string
	account
}

// store is one side of the comparison. It has an index on each of email, team, plan and created.
type store interface {
	load(rows []row) error
	// settle returns once the indexes have all writes.
	settle() error
	// all returns the rows in key order, as the searches without an order of their own do.
	all() ([]row, error)
	get(key string) ([]row, error)
	put(r row) error
	insert(r row) error
	addToBalance(key string, amount int64) error
	delete(key string) error
	inTeam(team string) ([]row, error)
	// createdSince returns the 20 oldest of the matches.
	createdSince(since int64) ([]row, error)
	withEmailOrTeam(email, team string) ([]row, error)
	countOnPlan(plan string) (int64, error)
	// signUp inserts r and returns 1, or returns 0 if its address is taken.
	signUp(r row) (int64, error)
	// setLogins sets that field in every row, and returns how many have changed.
	setLogins(logins int) (int64, error)
}

const teamSize = 12

var plans = []string{"free", "trial", "basic", "plus", "pro", "business", "school"}

// dataset generates the rows. Those with a number below size are stored at the start.
type dataset struct{ size int }

// row returns the row with the given number. Neither its key nor its indexed fields sort as the number does.
func (d dataset) row(number int) row {
	random := rand.New(rand.NewPCG(uint64(number), 1))
	return row{fmt.Sprintf("u%016x", random.Uint64()), account{
		Email:    fmt.Sprintf("%x@example.com", random.Uint64()),
		Name:     fmt.Sprintf("Customer %d", number),
		Team:     fmt.Sprintf("team-%d", random.IntN(d.size/teamSize)),
		Plan:     plans[random.IntN(len(plans))],
		Created:  1_700_000_000_000 + random.Int64N(100_000_000_000),
		Balance:  random.Int64N(100_000),
		Logins:   random.IntN(500),
		Verified: random.IntN(4) > 0,
	}}
}

// stored returns one of the rows that were stored at the start, as it was then.
func (d dataset) stored(random *rand.Rand) row { return d.row(random.IntN(d.size)) }

// fresh returns a row whose key and address are not stored.
func (d dataset) fresh(random *rand.Rand) row { return d.row(d.size + random.IntN(1<<30)) }
