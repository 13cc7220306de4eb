package table

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
)

// InstanceDir is the directory of the instances' program, from the repository's root.
const InstanceDir = "jepsen-like/internal/overload/runqueue/instance"

// replyTimeout exceeds the three timeouts that an instance can meet while it finishes.
const replyTimeout = time.Minute

// instance is one process.
type instance struct {
	protocol.Config
	command *exec.Cmd
	in      *json.Encoder
	out     *json.Decoder
	// removed is when a disturbance killed or froze the process, or 0.
	removed time.Duration
}

// startInstance starts a process, which is killed when ctx is done. The caller must call close.
func startInstance(ctx context.Context, program, logPath string, config protocol.Config) (*instance, error) {
	log, err := os.Create(logPath)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own descriptor
	command := exec.CommandContext(ctx, program)
	command.Env = []string{fmt.Sprint("GOMAXPROCS=", runqueue.Processors), "GOTRACEBACK=all"}
	command.Stderr, command.SysProcAttr = log, attributes()
	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	in := &instance{Config: config, command: command, in: json.NewEncoder(input), out: json.NewDecoder(output)}
	_ = in.in.Encode(config) // if the process has exited, receive reports that
	return in, nil
}

// errNoReply is matched by the error for an instance that has exited or hangs.
var errNoReply = errors.New("it exited or did not respond; see its log")

// receive waits for the next reply. It kills a process that sends none in time.
func (in *instance) receive() (reply protocol.Reply, err error) {
	timeout := time.AfterFunc(replyTimeout, func() { _ = in.command.Process.Kill() })
	defer timeout.Stop()
	if err := in.out.Decode(&reply); err != nil {
		return reply, fmt.Errorf("instance %s: %w: %w", in.ID, errNoReply, err)
	}
	return reply, nil
}

// ask sends a request to all instances at once, and returns their replies in order.
func ask(instances []*instance, request protocol.Request) ([]protocol.Reply, error) {
	for _, in := range instances {
		_ = in.in.Encode(request) // if the process has exited, receive reports that
	}
	return receiveAll(instances)
}

func receiveAll(instances []*instance) (replies []protocol.Reply, err error) {
	for _, in := range instances {
		reply, err := in.receive()
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// close kills the process and waits for it. It is idempotent.
func (in *instance) close() {
	// Both errors only say how or that the process has ended.
	_ = in.command.Process.Kill()
	_ = in.command.Wait()
}
