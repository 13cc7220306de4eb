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

type mail struct {
	To string `json:"to"`
}

// sendMail stands for a call to a mail server, which fails once.
func sendMail(task *recipe.Task) error {
	var m mail
	if err := task.Decode(&m); err != nil {
		return err
	}
	if m.To == "anna" && task.Deliveries() == 1 {
		return errors.New("the mail server is busy")
	}
	fmt.Println("sent to", m.To, "on delivery", task.Deliveries())
	return nil
}

// A task is delivered until a worker acknowledges it. Operations passed to Ack are applied exactly once.
func ExampleQueue_sendMail() {
	ctx := context.Background()
	node, err := cluster.Open(ctx, cluster.Config{Dev: true})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	queue, err := recipe.NewQueue(node, tree.Path{"queues", "mail"}, recipe.QueueConfig{Deliveries: 5})
	if err != nil {
		log.Fatal(err)
	}
	for _, to := range []string{"anna", "bert"} {
		if _, err := queue.Put(ctx, mail{To: to}); err != nil {
			log.Fatal(err)
		}
	}

	for range 3 { // a real worker loops until Take fails
		task, err := queue.Take(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if failure := sendMail(task); failure != nil {
			fmt.Println("failed:", failure)
			err = task.Fail(ctx, failure)
		} else {
			err = task.Ack(ctx, cluster.Add(tree.Path{"sent"}, 1))
		}
		if err != nil {
			log.Fatal(err)
		}
	}
	sent, _ := node.Tree().Get(tree.Path{"sent"})
	fmt.Println(sent.Value(), "mails sent")
	// Output:
	// failed: the mail server is busy
	// sent to anna on delivery 2
	// sent to bert on delivery 1
	// 2 mails sent
}
