package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// This deploys each app whose image has changed, and records the result in the app. Every instance runs the same code.
func ExampleReconciler_deployApps() {
	type App struct {
		Image    string `json:"image"`    // the spec
		Deployed string `json:"deployed"` // the status
	}
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	apps := cluster.NewMap[App](node, tree.Path{"apps"})
	if _, err := apps.Put(ctx, "shop", App{Image: "shop:2", Deployed: "shop:1"}); err != nil {
		log.Fatal(err)
	}
	reconciler, err := recipe.NewReconciler(node, tree.Path{"controllers", "apps"}, apps, recipe.ReconcilerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = reconciler.Run(ctx, "instance-a", func(ctx context.Context, app *recipe.Reconciliation[App]) error {
		if !app.Exists || app.Value.Deployed == app.Value.Image {
			return nil
		}
		fmt.Println("deploying", app.Value.Image)
		_, err := app.Update(ctx, func(current App) (App, error) {
			current.Deployed = app.Value.Image // current.Image may already be newer
			return current, nil
		})
		stop()     // a real service runs until it shuts down
		return err // an error causes another call, after a back-off
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	shop, err := apps.Get("shop")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("deployed", shop.Value.Deployed)
	// Output:
	// deploying shop:2
	// deployed shop:2
}
