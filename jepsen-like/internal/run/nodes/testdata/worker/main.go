// Worker is an instance with a job queue, which compiles against each release that has recipe.Jobs.
// Its arguments are its position, its directory and the addresses of all members. It prints one line for each
// command on its input, and stops at the end of the input.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

var queue, counts = tree.Path{"jobs"}, tree.Path{"counts"}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, stop := context.WithCancel(context.Background())
	cfg := cluster.Config{ID: "n" + os.Args[1], Dir: os.Args[2]}
	for i, address := range os.Args[3:] {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: fmt.Sprint("n", i), Address: address})
	}
	node := must(cluster.Open(ctx, cfg))
	defer node.Close()
	jobs := must(recipe.NewJobs[int](node, queue, recipe.QueueConfig{TTL: 5 * time.Second}))
	var working sync.WaitGroup
	defer working.Wait()
	defer stop()
	working.Go(func() {
		_ = jobs.WorkWith(ctx, 4, recipe.WorkOptions{Grace: -1, Failed: func(string, error) {}}, func(ctx context.Context, job *recipe.Job[int]) error {
			time.Sleep(200 * time.Millisecond)
			job.OnAck(cluster.Add(counts.Child(fmt.Sprint(job.Value)), -1))
			switch {
			case job.Reason() == "" && job.Value%5 == 0:
				return io.EOF
			case job.Reason() == "" && job.Value%7 == 0:
				return recipe.GiveUp(io.EOF)
			}
			return ctx.Err()
		})
	})
	must(0, node.WaitReady(ctx))
	for {
		var command string
		var round int
		if _, err := fmt.Scan(&command, &round); err != nil {
			return
		}
		if command == "drain" {
			fmt.Println(drain(ctx, node, jobs))
			continue
		}
		for i := round * 60; i < (round+1)*60; i++ {
			options := recipe.PutOptions{Delay: time.Duration(i%3) * 8 * time.Second, Unique: strings.Repeat(fmt.Sprint(i), i%2)}
			must(jobs.PutWith(ctx, i, options, cluster.Add(counts.Child(fmt.Sprint(i)), 1)))
		}
		fmt.Println("ok")
	}
}

// drain returns "ok" once the queue holds nothing, and each job has taken effect once.
func drain(ctx context.Context, node *cluster.Node, jobs *recipe.Jobs[int]) string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		for _, letter := range must(jobs.DeadLetters(ctx)) {
			must(0, jobs.Requeue(ctx, letter.Key))
		}
		if left, _ := node.Tree().Get(queue); left.Len() == 0 {
			break
		} else if time.Now().After(deadline) {
			return fmt.Sprint("the queue holds ", left.Value())
		}
	}
	all, _ := node.Tree().Get(counts)
	for job, count := range all.Children() {
		if count.Value().Int() != 0 {
			return fmt.Sprintf("job %s took effect %d times", job, 1-count.Value().Int())
		}
	}
	return "ok"
}
