// Hello is the program in the README. It stores a value with a TTL and watches it until it expires.
package main

import (
	"context"
	"log"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
	log.Print("the session has expired")
}

func run(ctx context.Context) error {
	node, err := cluster.Open(ctx, cluster.Config{Dev: true}) // one node, in memory
	if err != nil {
		return err
	}
	defer node.Close()
	session := cluster.NewRef[string](node, tree.Path{"sessions", "s1"})
	if _, err := session.WithTTL(2*time.Second).Put(ctx, "anna"); err != nil {
		return err
	}
	for event, err := range session.Watch(ctx) { // the current value, then each change
		if err != nil || !event.Exists { // the session expires after 2 s
			return err
		}
		log.Print("logged in: ", event.Value)
	}
	return nil
}
