package nodes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"example.com/gstate/jepsen-like/internal/faults/names"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/progress"
)

// machines is a progress.Cluster of three members and a mirror. Each machine is a network namespace with its own
// name server on the loopback interface.
type machines struct {
	*Cluster
	t      *testing.T
	site   *progress.Site
	client *client.Client
}

// namedNetwork puts each node on its current machine, and gives it the names of its peers.
type namedNetwork struct {
	network.Network
	site    *progress.Site
	members []string
}

func (n namedNetwork) Place(id string) network.Place {
	place := n.Network.Place(n.site.Machine(id))
	place.Peers = map[string]string{}
	for _, member := range n.members {
		place.Peers[member] = fmt.Sprintf("%s:%d", names.Of(member), netip.MustParseAddrPort(place.Listen).Port())
	}
	return place
}

func (n namedNetwork) Enter(id string, start func() error) error {
	return n.Network.Enter(n.site.Machine(id), start)
}

// newMachines returns nodes that are down. programs has the binary of each node.
func newMachines(t *testing.T, scenario progress.Scenario, programs map[string]string, secure bool) *machines {
	c, err := New(Config{Program: Program{Path: programs["a"], NoClocks: errors.ErrUnsupported}, Dir: t.ArtifactDir(), Count: 3, Mirrors: 1, Defaults: true})
	m := &machines{Cluster: c, t: t}
	m.must(err)
	t.Cleanup(func() { m.must(c.Close()) })
	ids := slices.Concat(c.IDs(), c.Mirrors())
	spaces, _, err := network.Open(network.Namespaces, append(slices.Clone(ids), "spare"), 0)
	m.must(errors.Join(err, c.network.Close()))
	m.site = progress.NewSite(ids, spaces, func(machine string) netip.Addr { return netip.MustParseAddrPort(spaces.Place(machine).Listen).Addr() })
	c.network = namedNetwork{spaces, m.site, c.IDs()}
	m.serveNames(spaces)

	certificates := t.TempDir()
	var trust *tls.Config
	if secure {
		trust = m.issueCertificates(certificates)
	}
	m.connectClient(ids, trust)
	c.adjust = func(id string, command *exec.Cmd) {
		command.Path = programs[id]
		// The C library could ask a daemon outside the namespace.
		command.Env = append(command.Env, "GODEBUG=netdns=go")
		role := "member-"
		if slices.Contains(c.Mirrors(), id) {
			role = "mirror-"
		} else if scenario.SnapshotEntries > 0 {
			command.Args = append(command.Args, "--snapshot-entries", fmt.Sprint(scenario.SnapshotEntries), "--trailing-logs", fmt.Sprint(scenario.TrailingLogs))
		}
		if secure {
			command.Env = append(command.Env, "GSTATE_INSECURE_PLAINTEXT=false", "GSTATE_CERTS="+filepath.Join(certificates, role+id))
		}
	}
	return m
}

func (m *machines) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// serveNames starts the name servers. The nodes' resolv.conf is mounted in a private namespace, which only the
// launcher and its children see.
func (m *machines) serveNames(spaces network.Network) {
	file := filepath.Join(m.t.TempDir(), "resolv.conf")
	m.must(os.WriteFile(file, fmt.Appendf(nil, "nameserver 127.0.0.1\nsearch .\noptions attempts:1 timeout:%.0f\n", names.ResolverTimeout.Seconds()), 0o600))
	m.must(m.launcher.Do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return os.NewSyscallError("mount", err)
		}
		return os.NewSyscallError("mount", unix.Mount(file, "/etc/resolv.conf", "", unix.MS_BIND, ""))
	}))
	var serving sync.WaitGroup
	m.t.Cleanup(serving.Wait)
	listen := func() error {
		conn, err := net.ListenPacket("udp4", "127.0.0.1:53")
		if err == nil {
			m.t.Cleanup(func() { conn.Close() })
			serving.Go(func() { m.site.Names.Serve(conn) })
		}
		return err
	}
	for _, machine := range spaces.IDs() {
		m.must(m.launcher.Do(func() error { return spaces.Enter(machine, listen) }))
	}
}

// issueCertificates writes the nodes' certificates to dir, and returns the configuration of a client that trusts them.
func (m *machines) issueCertificates(dir string) *tls.Config {
	arguments := []string{"certs", "--out", dir, "--host", strings.Join(m.IDs(), ","), "--mirror", "m1", "--mirror-host", "m1"}
	_, err := m.tool(m.t.Context(), nil, append(arguments, m.membership(m.nodes[0])...)...)
	m.must(err)
	authority, err := os.ReadFile(filepath.Join(dir, "member-a", "ca.crt"))
	m.must(err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(authority)
	return trust
}

// connectClient creates a client whose host names are node IDs, so that it follows a node without DNS.
func (m *machines) connectClient(ids []string, trust *tls.Config) {
	transport, scheme := client.Transport(), "http://"
	if trust != nil {
		transport.TLSClientConfig, scheme = trust, "https://"
	}
	dial := m.network.Dial(transport.DialContext)
	transport.DialContext = func(ctx context.Context, protocol, address string) (net.Conn, error) {
		id, _, _ := strings.Cut(address, ":")
		return dial(ctx, protocol, m.network.Place(id).HTTP)
	}
	m.t.Cleanup(transport.CloseIdleConnections)
	addresses := map[string]string{}
	for _, id := range ids {
		addresses[id] = scheme + id
	}
	m.client = client.New(addresses, transport)
}

func (m *machines) Lead(_ context.Context, id string) error {
	return m.client.Operator(m.IDs()).Lead(id)
}

func (m *machines) Status(ctx context.Context, id string) (client.Status, error) {
	return m.client.Status(ctx, id)
}

func (m *machines) Put(ctx context.Context, id, key, value string) (uint64, error) {
	status, body, err := m.client.Send(ctx, id, client.Message{Method: http.MethodPut, Path: "/v1/state/" + key, Body: strconv.AppendQuote(nil, value)})
	if err != nil {
		return 0, err
	}
	var result struct{ Revision uint64 }
	if status >= http.StatusMultipleChoices || json.Unmarshal(body, &result) != nil {
		return 0, fmt.Errorf("%w: %d %s", client.ErrUnexpected, status, body)
	}
	return result.Revision, nil
}

// Received reads the counter of the device that leads to the switch.
func (m *machines) Received(id string) (bytes int) {
	read := func() error {
		devices, err := os.ReadFile("/proc/thread-self/net/dev")
		if err == nil {
			_, counters, _ := strings.Cut(string(devices), "nodes:")
			_, err = fmt.Sscan(counters, &bytes)
		}
		return err
	}
	if err := m.launcher.Do(func() error { return m.network.Enter(id, read) }); err != nil {
		m.t.Errorf("counting the bytes of %s: %v", id, err)
	}
	return bytes
}
