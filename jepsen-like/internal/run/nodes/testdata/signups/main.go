// Signups is an instance with a tenant and its accounts, which compiles against the last release too.
// Its arguments are its position, its directory and the addresses of all members. It prints one line for each
// command on its input, and stops at the end of the input.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const callers, addressesPerRound = 3, 60

type organization struct{ Name string }

type account struct{ Email string }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx := context.Background()
	cfg := cluster.Config{ID: "n" + os.Args[1], Dir: os.Args[2]}
	for i, address := range os.Args[3:] {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: fmt.Sprint("n", i), Address: address})
	}
	node := must(cluster.Open(ctx, cfg))
	defer node.Close()
	must(0, node.WaitReady(ctx))
	tenant := cluster.NewRef[organization](node, tree.Path{"tenants", "acme"})
	accounts := cluster.NewMap[account](node, tenant.Path().Child("accounts"))
	for {
		var command string
		var round int
		_, err := fmt.Scan(&command, &round)
		if err != nil {
			return
		}
		result := "ok"
		switch command {
		case "signup":
			signUp(ctx, node, accounts, round)
		case "rename":
			for range 20 {
				must(tenant.Put(ctx, organization{Name: rand.Text()}))
			}
		case "level":
			result = fmt.Sprint(node.Status().Level)
		case "check":
			result = check(must(node.Read(ctx)), accounts, round)
		}
		fmt.Println(result)
	}
}

// signUp lets several callers compete for each address of a round.
func signUp(ctx context.Context, node *cluster.Node, accounts cluster.Map[account], round int) {
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for i := range addressesPerRound {
				email := fmt.Sprint(round, "-", i)
				must(node.Transact(ctx, func(tx *cluster.Tx) error {
					page, err := accounts.FindIn(tx, cluster.Search{Where: tree.Field("Email").Equals(email)})
					if err != nil || len(page.Entries) > 0 {
						return err
					}
					return accounts.Ref(rand.Text()).PutIn(tx, account{Email: email})
				}))
			}
		})
	}
	group.Wait()
}

// check returns "ok" if each address of the given number of rounds has exactly one account.
func check(state *tree.Tree, accounts cluster.Map[account], rounds int) string {
	owners := map[string]int{}
	for entry, err := range accounts.AllFrom(state) {
		owners[must(entry, err).Value.Email]++
	}
	for email, count := range owners {
		if count != 1 {
			return fmt.Sprintf("address %s has %d accounts", email, count)
		}
	}
	if len(owners) != rounds*addressesPerRound {
		return fmt.Sprintf("%d of %d addresses have an account", len(owners), rounds*addressesPerRound)
	}
	return "ok"
}
