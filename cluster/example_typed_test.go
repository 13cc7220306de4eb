package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// This lists the adults, oldest first, in pages of two.
func ExampleMap_Find() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	type User struct {
		Age int `json:"age"`
	}
	ctx, users := context.Background(), cluster.NewMap[User](node, tree.Path{"users"})
	for name, age := range map[string]int{"anna": 41, "bert": 23, "carl": 17, "dora": 35} {
		if _, err := users.Put(ctx, name, User{Age: age}); err != nil {
			log.Fatal(err)
		}
	}

	search := cluster.Search{Where: tree.Field("age").AtLeast(18), OrderBy: "age", Descending: true, Limit: 2}
	for number := 1; ; number++ {
		page, err := users.Find(search)
		if err != nil {
			log.Fatal(err)
		}
		for _, entry := range page.Entries {
			fmt.Println("page", number, entry.Key, entry.Value.Age)
		}
		if page.Next == "" {
			break
		}
		search.After = page.Next
	}
	// Output:
	// page 1 anna 41
	// page 1 dora 35
	// page 2 bert 23
}

// This follows the users who are under 18. A user who leaves the filter is reported as deleted.
func ExampleMap_WatchWhere() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	type User struct {
		Age int `json:"age"`
	}
	users := cluster.NewMap[User](node, tree.Path{"users"})
	for name, age := range map[string]int{"anna": 41, "carl": 17} {
		if _, err := users.Put(ctx, name, User{Age: age}); err != nil {
			log.Fatal(err)
		}
	}

	for event, err := range users.WatchWhere(ctx, tree.Field("age").Below(18)) {
		if err != nil {
			log.Fatal(err)
		}
		for _, change := range event.Changes {
			if !change.Is {
				fmt.Println(change.Key, "no longer matches")
				return
			}
			fmt.Println(change.Key, "is", change.New.Age)
		}
		if _, err := users.Put(ctx, "carl", User{Age: 18}); err != nil {
			log.Fatal(err)
		}
	}
	// Output:
	// carl is 17
	// carl no longer matches
}

// This searches the users of all tenants. The key of an entry is its whole path.
func ExampleGroup() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	type User struct {
		Age int `json:"age"`
	}
	users, err := cluster.NewGroup[User](node, "tenants.*.users")
	if err != nil {
		log.Fatal(err)
	}
	add := func(tenant, name string, age int) {
		key := tree.Path{"tenants", tenant, "users", name}.String()
		if _, err := users.Ref(key).Put(ctx, User{Age: age}); err != nil {
			log.Fatal(err)
		}
	}
	add("acme", "anna", 41)
	add("acme", "carl", 17)
	add("globex", "bert", 23)

	page, err := users.Find(cluster.Search{Where: tree.Field("age").AtLeast(18), OrderBy: "age"})
	if err != nil {
		log.Fatal(err)
	}
	for _, entry := range page.Entries {
		fmt.Println(entry.Key, entry.Value.Age)
	}
	// Output:
	// tenants.globex.users.bert 23
	// tenants.acme.users.anna 41
}

// A tenant gets at most two hooks, however many callers compete.
func ExampleMap_FindIn() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	type Hook struct {
		Tenant string `json:"tenant"`
	}
	ctx, hooks := context.Background(), cluster.NewMap[Hook](node, tree.Path{"hooks"})

	for _, name := range []string{"build", "deploy", "alert"} {
		_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
			if err := hooks.Ref(name).PutIn(tx, Hook{Tenant: "acme"}); err != nil {
				return err
			}
			// The page includes the hook that the transaction has just written.
			page, err := hooks.FindIn(tx, cluster.Search{Where: tree.Field("tenant").Equals("acme")})
			if err != nil {
				return err
			}
			if len(page.Entries) > 2 {
				return errors.New("the tenant has too many hooks") // discards the write
			}
			return nil
		})
		fmt.Println(name, err)
	}
	// Output:
	// build <nil>
	// deploy <nil>
	// alert the tenant has too many hooks
}

// Migrate rewrites only the records that the function changes, so a second run writes nothing.
func ExampleMap_Migrate() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	type Card struct {
		Title string `json:"title"`
	}
	ctx, cards := context.Background(), cluster.NewMap[Card](node, tree.Path{"cards"})
	for key, title := range map[string]string{"c1": " Buy milk ", "c2": "Call Anna"} {
		if _, err := cards.Put(ctx, key, Card{Title: title}); err != nil {
			log.Fatal(err)
		}
	}

	for range 2 {
		result, err := cards.Migrate(ctx, func(c Card) (Card, error) {
			c.Title = strings.TrimSpace(c.Title)
			return c, nil
		})
		fmt.Println("changed", result.Changed, err)
	}
	fmt.Println(node.Tree().Root().Value())
	// Output:
	// changed 1 <nil>
	// changed 0 <nil>
	// {"cards":{"c1":{"title":"Buy milk"},"c2":{"title":"Call Anna"}}}
}

// A setting has its default until a value is stored, and keeps the last good value if a bad one follows.
func ExampleSetting() {
	node, err := cluster.Open(context.Background(), cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	ctx, path := context.Background(), tree.Path{"config", "idle"}

	idle := cluster.NewSetting(node, path, time.Hour)
	fmt.Println(idle.Get())

	// An operator makes such writes with: gstate put config.idle '"30m"'
	for _, value := range []string{"30m", "soon"} {
		if _, err := node.Put(ctx, path, value); err != nil {
			log.Fatal(err)
		}
		timeout, err := idle.Get() // with an error, timeout is the last good value
		fmt.Println(timeout, errors.Is(err, cluster.ErrWrongKind))
	}
	// Output:
	// 1h0m0s <nil>
	// 30m0s false
	// 30m0s true
}
