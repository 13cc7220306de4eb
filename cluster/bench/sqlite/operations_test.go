//go:build unix && cgo

package sqlite

import "math/rand/v2"

// answer is what a call returns.
type answer struct {
	rows  []row
	count int64
}

// operation is one row of the comparison.
type operation struct {
	name string
	// calls is the number of calls that each side makes in a round.
	calls int
	// input chooses the arguments of a call.
	input func(d dataset, random *rand.Rand) row
	call  func(s store, r row) (answer, error)
	// before and after are optional and not timed. They keep the number of rows constant.
	before, after func(s store, r row) error
}

func found(rows []row, err error) (answer, error)    { return answer{rows: rows}, err }
func counted(count int64, err error) (answer, error) { return answer{count: count}, err }

func deleteRow(s store, r row) error { return s.delete(r.key) }

var operations = []operation{
	{
		name: "Get", calls: 50_000, input: dataset.stored,
		call: func(s store, r row) (answer, error) { return found(s.get(r.key)) },
	},
	{
		name: "Put", calls: 5_000,
		input: func(d dataset, random *rand.Rand) row {
			// The address stays, so that the later operations find it.
			r, old := d.fresh(random), d.stored(random)
			r.key, r.Email = old.key, old.Email
			return r
		},
		call: func(s store, r row) (answer, error) { return answer{}, s.put(r) },
	},
	{
		name: "Insert", calls: 5_000, input: dataset.fresh, after: deleteRow,
		call: func(s store, r row) (answer, error) { return answer{}, s.insert(r) },
	},
	{
		name: "Update", calls: 5_000, input: dataset.stored,
		call: func(s store, r row) (answer, error) { return answer{}, s.addToBalance(r.key, 1+r.Balance) },
	},
	{
		name: "Delete", calls: 5_000, input: dataset.fresh, before: store.insert,
		call: func(s store, r row) (answer, error) { return answer{}, s.delete(r.key) },
	},
	{
		name: "FindEqual", calls: 3_000, input: dataset.stored,
		call: func(s store, r row) (answer, error) { return found(s.inTeam(r.Team)) },
	},
	{
		name: "FindRange", calls: 3_000, input: dataset.stored,
		call: func(s store, r row) (answer, error) { return found(s.createdSince(r.Created)) },
	},
	{
		name: "FindOr", calls: 3_000,
		input: func(d dataset, random *rand.Rand) row {
			r := d.stored(random)
			r.Team = d.stored(random).Team
			return r
		},
		call: func(s store, r row) (answer, error) { return found(s.withEmailOrTeam(r.Email, r.Team)) },
	},
	{
		name: "Count", calls: 300, input: dataset.stored,
		call: func(s store, r row) (answer, error) { return counted(s.countOnPlan(r.Plan)) },
	},
	{
		name: "SignUp", calls: 3_000, after: deleteRow,
		input: func(d dataset, random *rand.Rand) row {
			r := d.fresh(random)
			if random.IntN(10) == 0 {
				r.Email = d.stored(random).Email
			}
			return r
		},
		call: func(s store, r row) (answer, error) { return counted(s.signUp(r)) },
	},
	{
		name: "Migrate", calls: 1,
		input: func(_ dataset, random *rand.Rand) row { return row{Logins: 1000 + random.IntN(1<<20)} },
		call:  func(s store, r row) (answer, error) { return counted(s.setLogins(r.Logins)) },
	},
}
