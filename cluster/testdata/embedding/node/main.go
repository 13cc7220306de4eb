// Command node opens a node, and does nothing else: its arguments are a directory, the
// number of its member, and the addresses of all.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"example.com/gstate/cluster"
)

func main() {
	cfg := cluster.Config{Dir: os.Args[1], ID: os.Args[2]}
	for i, address := range os.Args[3:] {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: fmt.Sprint(i), Address: address})
	}
	node, err := cluster.Open(context.Background(), cfg)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("open")
	if err := node.WaitReady(context.Background()); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin) // until the end of the measurement
}
