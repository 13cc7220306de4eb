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
	log.Print("the value has expired")
}

func run(ctx context.Context) error {
	node, err := cluster.Open(ctx, cluster.Config{Dev: true}) // one node, in memory
	if err != nil {
		return err
	}
	defer node.Close()
	typing := cluster.NewRef[string](node, tree.Path{"chat", "typing"})
	if _, err := typing.WithTTL(2*time.Second).Put(ctx, "anna"); err != nil {
		return err
	}
	for event, err := range typing.Watch(ctx) { // the current value, then each change
		if err != nil || !event.Exists { // the value expires after 2 s
			return err
		}
		log.Print("typing: ", event.Value)
	}
	return nil
}
