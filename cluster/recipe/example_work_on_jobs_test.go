package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

type Mail struct {
	To string `json:"to"`
}

// Work acknowledges, retries or gives up each job, as the result of the function says.
func ExampleJobs() {
	ctx, stop := context.WithCancel(context.Background()) // a service uses signal.NotifyContext
	defer stop()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	jobs, err := recipe.NewJobs[Mail](node, tree.Path{"queues", "mail"}, recipe.QueueConfig{})
	if err != nil {
		log.Fatal(err)
	}
	for _, to := range []string{"nobody", "anna@example.com"} {
		if _, err := jobs.Put(ctx, Mail{To: to}); err != nil {
			log.Fatal(err)
		}
	}

	err = jobs.Work(ctx, 1, func(ctx context.Context, job *recipe.Job[Mail]) error {
		if !strings.Contains(job.Value.To, "@") {
			return recipe.GiveUp(errors.New("invalid address")) // any other error means a retry
		}
		fmt.Println("sent to", job.Value.To)
		job.OnAck(cluster.Add(tree.Path{"sent"}, 1))
		stop() // running jobs still finish
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}

	sent, _ := node.Tree().Get(tree.Path{"sent"})
	letters, err := jobs.DeadLetters(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(sent.Value(), "sent; dead letter:", letters[0].Value, letters[0].Reason)
	// Output:
	// sent to anna@example.com
	// 1 sent; dead letter: {"to":"nobody"} invalid address
}
