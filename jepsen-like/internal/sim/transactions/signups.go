package transactions

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Addresses are fewer than accounts, so that clients compete for them from different keys.
const (
	accounts  = 8
	addresses = 3
)

type account struct {
	Email string `json:"email"`
}

var (
	accountsPath = tree.Path{"accounts"}
	errTaken     = errors.New("another account has the address")
)

// changeAccounts gives an account an address that a search has found to be free, or makes a write that no search needs to see.
func changeAccounts(ctx context.Context, c *world.Client, n world.Node) error {
	key, email := fmt.Sprint("user", c.Random.IntN(accounts)), fmt.Sprint("address", c.Random.IntN(addresses))
	all := cluster.NewMap[account](nil, accountsPath) // a node would only supply indexes
	search := cluster.Search{Where: tree.Field("email").Equals(email), Descending: c.Random.IntN(2) == 0, Limit: 2 * c.Random.IntN(2)}
	signUpOrLeave := func(tx *cluster.Tx) error {
		page, err := all.FindIn(tx, search)
		if err != nil {
			return err
		}
		if len(page.Entries) > 0 {
			return tx.Do(cluster.Delete(accountsPath.Child(page.Entries[0].Key)))
		}
		return tx.Put(accountsPath.Child(key), account{email})
	}
	changeAddress := func(tx *cluster.Tx) error {
		err := tx.Do(cluster.Set(accountsPath.Child(key, "email"), email))
		if err != nil {
			return err
		}
		page, err := all.FindIn(tx, search)
		if len(page.Entries) > 1 {
			return errTaken
		}
		return err
	}
	var err error
	switch c.Choose("accounts", 4, 2, 1) {
	case 0:
		_, err = n.Recipes().Transact(ctx, signUpOrLeave)
	case 1:
		_, err = n.Recipes().Transact(ctx, changeAddress)
	default:
		_, err = n.Apply(ctx, cluster.Add(accountsPath.Child(key, "logins"), 1))
	}
	if errors.Is(err, errTaken) {
		return nil
	}
	return err
}

// sharedAddresses describes each account whose address another account has too.
func sharedAddresses(on string, state *tree.Tree) (findings []string) {
	all, _ := state.Get(accountsPath)
	owners := map[string]string{}
	for key, entry := range all.Children() {
		stored, exists := entry.Child("email")
		email := stored.Value().Str()
		if exists && owners[email] != "" {
			findings = append(findings, fmt.Sprintf("on %s, the accounts %s and %s both have %s at revision %d", on, owners[email], key, email, state.Revision()))
		}
		owners[email] = key
	}
	return findings
}
