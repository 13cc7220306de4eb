// Instance is the service that package table overloads. It embeds a node with the default timeouts, holds a lock and
// an ephemeral item, and writes and reads in process. Package protocol describes its input and output.
// Apart from admit.go, it uses only the API of release 5bf3641a, so that it also compiles against that release.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"runtime"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"github.com/hashicorp/go-hclog"
)

func main() {
	if err := run(context.Background()); !errors.Is(err, io.EOF) {
		exit(err)
	}
}

func exit(err error) {
	fmt.Fprintln(os.Stderr, "instance:", err)
	os.Exit(1)
}

// run serves requests until its input ends. The goroutines that it starts end with the process.
func run(ctx context.Context) error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var config protocol.Config
	if err := in.Decode(&config); err != nil {
		return err
	}
	defer runtime.KeepAlive(make([]byte, config.LiveHeap))
	go config.Control.Follow(ctx)
	node, err := open(ctx, config)
	if err != nil {
		return err
	}
	s, err := startService(ctx, node, config)
	if err != nil {
		return err
	}
	var queue longestWait
	if config.Requests != "" {
		err := serveRequests(config.Requests, config.Handler)
		if err != nil {
			return err
		}
		go queue.measure()
	}
	for request := protocol.Status; ; {
		reply := protocol.Reply{Leader: node.Status().Leader}
		if request == protocol.Finish {
			if reply, err = s.finish(ctx); err != nil {
				return err
			}
			reply.Queue = queue.get()
		}
		if err := out.Encode(reply); err != nil {
			return err
		}
		if err := in.Decode(&request); err != nil {
			return err
		}
	}
}

// open opens the node, serves its probes if it has certificates, and waits until it is ready.
func open(ctx context.Context, config protocol.Config) (*cluster.Node, error) {
	cfg := cluster.Config{ID: config.ID, Logger: hclog.Default()}
	_, isMember := config.Members[config.ID]
	if isMember {
		cfg.Dir = config.Dir
		for _, id := range slices.Sorted(maps.Keys(config.Members)) {
			cfg.Peers = append(cfg.Peers, cluster.Peer{ID: id, Address: config.Members[id]})
		}
	} else {
		cfg.Mirror, cfg.Join = true, slices.Sorted(maps.Values(config.Members))
	}
	var credentials func() certs.Credentials
	if config.Certificates != "" {
		dir, err := certs.OpenFolder(config.Certificates, exit)
		if err != nil {
			return nil, err
		}
		credentials = dir.Credentials
		cfg.Network = transport.TLS{Credentials: credentials}
	}
	node, err := cluster.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if credentials != nil {
		listener, err := tls.Listen("tcp", config.Probes, certs.ServerConfig(credentials))
		if err != nil {
			return nil, err
		}
		go func() { exit(http.Serve(listener, web.Handler(node, web.Config{Authorize: policy.Local}))) }()
	}
	return node, node.WaitReady(ctx)
}
