package nodes_test

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// The test binary acts as a node when it is started as one, and as a harness when the first
// variable names its directory. The second variable selects its disk fault.
const (
	harnessDir  = "NODES_TEST_HARNESS_DIR"
	harnessDisk = "NODES_TEST_HARNESS_DISK"
)

// disks are the disk faults that the fake harness can inject.
var disks = map[string]nemesis.Disk{
	"sound":   {},
	"hung":    {Hung: true},
	"slow":    {Delay: 100 * time.Millisecond},
	"failing": {FailedFlushes: true},
	"dead":    {Dead: true},
}

func TestMain(m *testing.M) {
	switch dir := os.Getenv(harnessDir); {
	case len(os.Args) > 1 && os.Args[1] == "run":
		os.Exit(playNode(os.Args[2:]))
	case len(os.Args) > 1 && os.Args[1] == "init":
		os.Exit(0) // a fake node needs no preparation
	case dir != "":
		os.Exit(playHarness(dir))
	}
	os.Exit(m.Run())
}

// socketName is a socket in the cluster's directory. Each fake node connects to it, so the test
// learns of starts and exits without polling.
const socketName = "s"

// playNode is a fake node. It sends its ID, answers pings and HTTP requests, and exits on command
// or on SIGTERM. It refuses to start on a damaged directory.
func playNode(args []string) int {
	after := func(flag string) string { return args[slices.Index(args, flag)+1] }
	listener, err := net.Listen("tcp", after("--http"))
	if err != nil {
		fmt.Println(err)
		return 1
	}
	if err := openDir(after("--data")); err != nil {
		fmt.Println(err)
		return 1
	}
	go http.Serve(listener, http.NotFoundHandler())
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	go func() {
		<-end
		os.Exit(0)
	}()
	fmt.Println(args)
	return serveCommands(after("--id"), after("--data"))
}

// content is the content of the fake node's data file.
const content = "content"

// openDir creates the data file, or checks that it is unchanged.
func openDir(dir string) error {
	path := filepath.Join(dir, "state", "file")
	found, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		return write(path, true)
	case err == nil && string(found) != content:
		return fmt.Errorf("%s is damaged: %q", path, found)
	}
	return err
}

// write writes a file. If flush is set, it syncs the file and its two parent directories.
func write(path string, flush bool) error {
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil || !flush {
		return err
	}
	for range 4 {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
		path = filepath.Dir(path)
	}
	return nil
}

// socketAbove returns the socket of the cluster that a data directory belongs to.
func socketAbove(dir string) string {
	socket := filepath.Join(dir, socketName)
	if _, err := os.Stat(socket); err != nil && dir != filepath.Dir(dir) {
		return socketAbove(filepath.Dir(dir))
	}
	return socket
}

// serveCommands executes the test's commands in a fake node.
func serveCommands(id, dir string) int {
	connection, err := net.Dial("unix", socketAbove(dir))
	if err != nil {
		fmt.Println(err)
		return 4
	}
	fmt.Println("node", id, "is up")
	fmt.Fprintln(connection, id)
	for orders := bufio.NewScanner(connection); orders.Scan(); {
		var err error
		switch orders.Text() {
		case "crash":
			return 3
		case "give up":
			return 1
		case "look":
			err = look()
		case "write":
			err = write(filepath.Join(dir, "written"), false)
		case "flush":
			err = write(filepath.Join(dir, "flushed"), true)
		}
		if err != nil {
			fmt.Println(err)
			return 1
		}
		fmt.Fprintln(connection, "pong")
	}
	return 0
}

// look reads the node's clock once.
func look() error {
	clock, err := skew.Open(os.Getenv(skew.Variable))
	if err != nil {
		return err
	}
	clock.At(0)
	return clock.Close()
}

// playHarness starts a node, injects the disk fault if possible, prints whether the node has a
// disk, and waits to be killed.
func playHarness(dir string) int {
	cluster, err := start(nodes.Config{Dir: dir, Count: 1, Disks: true})
	if err == nil {
		_, err = cluster.Open("a")
	}
	if wanted := disks[os.Getenv(harnessDisk)]; err == nil && cluster.SupportsDisk(wanted) == nil {
		err = cluster.SetDisk("a", wanted)
	}
	fmt.Println(cluster.NoDisks() == nil, err)
	select {}
}

// start creates a cluster that runs this test binary, and starts all its nodes.
func start(config nodes.Config) (*nodes.Cluster, error) {
	binary, err := os.Executable()
	if err != nil {
		return nil, err
	}
	config.Program.Path, config.Network = binary, network.Auto
	cluster, err := nodes.New(config)
	if err != nil {
		return nil, err
	}
	for _, id := range cluster.IDs() {
		err = errors.Join(err, cluster.Start(id))
	}
	return cluster, err
}

// testBed is a directory with a socket to which fake nodes connect.
type testBed struct {
	dir      string
	listener net.Listener
}

func newHouse(t *testing.T) *testBed {
	t.Helper()
	// The path of a socket is at most 108 bytes long: too short for t.TempDir.
	dir, err := os.MkdirTemp("", "nodes")
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, socketName))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(listener.Close(), os.RemoveAll(dir)); err != nil {
			t.Error(err)
		}
	})
	return &testBed{dir, listener}
}

// fakeNode is the connection to a fake node.
type fakeNode struct {
	t          *testing.T
	id         string
	connection net.Conn
	lines      *bufio.Scanner
}

// next waits for the next node to connect.
func (h *testBed) next(t *testing.T) *fakeNode {
	t.Helper()
	connection, err := h.listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = connection.Close() })
	g := &fakeNode{t: t, connection: connection, lines: bufio.NewScanner(connection)}
	if g.lines.Scan() {
		g.id = g.lines.Text()
	}
	return g
}

// send sends a command to the node.
func (g *fakeNode) send(order string) {
	g.t.Helper()
	if _, err := fmt.Fprintln(g.connection, order); err != nil {
		g.t.Fatal(err)
	}
}

// do sends a command and waits until the node has executed it.
func (g *fakeNode) do(order string) {
	g.t.Helper()
	g.send(order)
	g.awaitPong()
}

// awaitPong fails the test if the node exits before it responds.
func (g *fakeNode) awaitPong() {
	g.t.Helper()
	if !g.lines.Scan() || g.lines.Text() != "pong" {
		g.t.Fatalf("node %s does not answer: %q, %v", g.id, g.lines.Text(), g.lines.Err())
	}
}

// awaitEnd waits until the node's process has exited.
func (g *fakeNode) awaitEnd() {
	for g.lines.Scan() {
	}
}

// harness runs this test binary as a harness in h's directory, and returns once its node runs. It
// reports whether the node has its own disk.
func (h *testBed) harness(t *testing.T, disk string) (command *exec.Cmd, hasDisks bool) {
	t.Helper()
	binary, err := os.Executable()
	must(t, err)
	command = exec.Command(binary)
	command.Env = append(os.Environ(), harnessDir+"="+h.dir, harnessDisk+"="+disk)
	output, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	var problem string
	if _, err := fmt.Fscanln(output, &hasDisks, &problem); err != nil || problem != "<nil>" {
		t.Fatalf("the harness has the problem %q, error %v", problem, err)
	}
	return command, hasDisks
}
