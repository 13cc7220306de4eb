package transactions

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// There are more accounts than addresses, so that most writers compete.
const uniqueAccounts, uniqueAddresses = 8, 4

var uniquePath = tree.Path{"unique"}

// Unique tests Map.Unique. Clients take, change and free a few addresses, and no state of any node may have an address twice.
type Unique struct {
	accepted, refused atomic.Int64
}

type uniqueAccount struct {
	Email  string `json:"email"`
	Visits int    `json:"visits"`
}

// Step implements world.Workload.
func (u *Unique) Step(c *world.Client, n world.Node) {
	ctx, cancel := c.Timeout()
	defer cancel()
	err := writeAccount(ctx, c, n.Recipes().(*cluster.Node))
	switch {
	case err == nil:
		u.accepted.Add(1)
	case errors.Is(err, cluster.ErrDuplicate):
		u.refused.Add(1)
	case !errors.Is(err, cluster.ErrExists) && !errors.Is(err, cluster.ErrNotFound) && !world.Expected(err):
		c.Find("a call failed unexpectedly: %v", err)
	}
	u.ReadBack(c, n)
}

func writeAccount(ctx context.Context, c *world.Client, node *cluster.Node) (err error) {
	accounts := cluster.NewMap[uniqueAccount](node, uniquePath).Unique("email")
	ref := accounts.Ref(fmt.Sprint("a", c.Pick("account", uniqueAccounts)))
	other := accounts.Ref(fmt.Sprint("a", c.Random.IntN(uniqueAccounts)))
	wanted := uniqueAccount{Email: fmt.Sprint("e", c.Pick("address", uniqueAddresses))}
	switch c.Choose("call", 3, 1, 1, 2, 1, 2, 3) {
	case 0:
		_, err = ref.Put(ctx, wanted)
	case 1:
		_, err = ref.Insert(ctx, wanted)
	case 2:
		_, err = ref.WithTTL(100*time.Millisecond).Put(ctx, wanted)
	case 3:
		_, err = ref.Upsert(ctx, func(a uniqueAccount, _ bool) (uniqueAccount, error) {
			return uniqueAccount{wanted.Email, a.Visits}, nil
		})
	case 4:
		_, err = ref.Update(ctx, func(a uniqueAccount) (uniqueAccount, error) { return uniqueAccount{a.Email, a.Visits + 1}, nil })
	case 5: // hands an address over
		_, err = node.Transact(ctx, func(tx *cluster.Tx) error {
			old, _, err := ref.GetIn(tx)
			if err != nil {
				return err
			}
			return errors.Join(ref.PutIn(tx, uniqueAccount{}), other.PutIn(tx, old))
		})
	default:
		_, err = ref.Delete(ctx)
	}
	return err
}

// ReadBack implements world.Workload.
func (u *Unique) ReadBack(c *world.Client, n world.Node) {
	state := n.Tree()
	accounts, _ := state.Get(uniquePath)
	holders := map[string]string{}
	for key, record := range accounts.Children() {
		field, _ := record.Child("email")
		email := field.Value().Str()
		if holder, taken := holders[email]; taken && email != "" {
			c.Find("the accounts %s and %s share the address %s at revision %d", holder, key, email, state.Revision())
		}
		holders[email] = key
	}
}

// Coverage implements world.Covered.
func (u *Unique) Coverage() (summary string, enough bool) {
	return fmt.Sprintf("%d duplicates refused", u.refused.Load()), u.refused.Load() > 0
}

// Check implements world.Workload. The clients have already reported their findings.
func (u *Unique) Check() (findings []string, done int) { return nil, int(u.accepted.Load()) }
