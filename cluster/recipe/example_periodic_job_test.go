package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Every instance runs this code, and each firing runs on one of them. Operations passed to Commit
// are applied exactly once, even if a crash makes another instance repeat the firing.
func ExampleSchedule_periodicJob() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	job, err := recipe.NewSchedule(node, tree.Path{"jobs", "report"}, recipe.ScheduleConfig{When: recipe.Every(10 * time.Millisecond)})
	if err != nil {
		log.Fatal(err)
	}
	reports := cluster.NewRef[int](node, tree.Path{"reports"})
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	err = job.Run(ctx, func(ctx context.Context, f recipe.Firing) error {
		if err := f.Commit(ctx, cluster.Add(reports.Path(), 1)); err != nil {
			return err
		}
		count, err := reports.Get()
		fmt.Println("report", count.Value)
		if count.Value == 3 {
			stop() // a real service runs until it shuts down
		}
		return err
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
	// Output:
	// report 1
	// report 2
	// report 3
}

// An operator's tool needs only the path of a schedule.
func ExampleScheduleAt() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	path := tree.Path{"jobs", "report"}
	job, err := recipe.ScheduleAt(node, path)
	if err != nil {
		log.Fatal(err)
	}
	if err := job.Pause(ctx); err != nil {
		log.Fatal(err)
	}
	if err := job.RunNow(ctx); err != nil {
		log.Fatal(err)
	}
	status, err := recipe.ScheduleStatusIn(node.Tree(), path)
	fmt.Println(status.Paused, status.Requested, status.Running, err)
	// Output: true true false <nil>
}

func ExampleDaily() {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		log.Fatal(err)
	}
	when := recipe.Daily(2, 30, berlin)
	at := time.Date(2021, time.March, 27, 0, 0, 0, 0, berlin)
	for range 3 {
		at = when.Next(at)
		fmt.Println(at.Format("Jan 2 15:04 MST"))
	}
	// Output:
	// Mar 27 02:30 CET
	// Mar 28 03:00 CEST
	// Mar 29 02:30 CEST
}
