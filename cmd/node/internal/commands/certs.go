package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/serve/nodeflags"
	"example.com/gstate/transport/certs"
)

// localHosts are the loopback names included in the certificate of every node.
var localHosts = []string{"localhost", "127.0.0.1", "::1"}

type certsFlags struct {
	out     string
	peers   []cluster.Peer
	clients []string
	hosts   []string
	days    int

	mirrors, mirrorHosts []string
}

func newCertsCommand() *cobra.Command {
	var s certsFlags
	cmd := &cobra.Command{
		Use:   "certs",
		Short: "Create TLS certificates for nodes and clients",
		Long: `certs creates a certificate authority (CA) for one cluster, and a directory
with a certificate for each member and each client. Copy member-a to the
machine of node a and pass it to 'node run' as --certs. Clients pass their
own directory, such as client-ops, as --certs. The directory "authority"
holds the CA's key, which can create new members: keep it off the machines
that run nodes. The directories are readable only by their owner, except on
Windows, where they inherit the permissions of --out.

Any number of mirrors can share one directory, such as mirror-web, and pass
it to 'node run --mirror'. It lets them read and write the whole tree through
the peer port, but not vote or change the membership.

Existing directories are left unchanged, so you can repeat the command to add
a member or a client. To renew a certificate, remove its directory, run the
command again, and copy the new files over the old ones. Running nodes and
commands reload them.

certs warns if its CA has expired, or if the files in or beside --out show
that another CA has replaced it.`,
		Example: `  node certs --client ops \
    --peers a=10.0.0.1:7001,b=10.0.0.2:7001,c=10.0.0.3:7001
  node run --id a --data ./a --certs certs/member-a --http 10.0.0.1:8001 \
    --peers a=10.0.0.1:7001,b=10.0.0.2:7001,c=10.0.0.3:7001
  node status --certs certs/client-ops --addr 10.0.0.1:8001

  node certs --mirror web --mirror-host state.example.com
  node run --mirror --certs certs/mirror-web --join 10.0.0.1:7001`,
		Args: cli.Arguments(),
	}
	flags := cmd.Flags()
	flags.StringVar(&s.out, "out", "certs", "output `directory`")
	flags.Var((*nodeflags.PeerList)(&s.peers), "peers", "members to create certificates for, in the format of run --peers")
	flags.StringSliceVar(&s.clients, "client", nil, "`names` of clients to create certificates for")
	flags.StringSliceVar(&s.hosts, "host", nil, "additional `hosts` at which clients reach the members over HTTPS")
	flags.StringSliceVar(&s.mirrors, "mirror", nil, "`names` of groups of mirrors to create certificates for")
	flags.StringSliceVar(&s.mirrorHosts, "mirror-host", nil, "`hosts` at which clients reach the mirrors over HTTPS")
	flags.IntVar(&s.days, "days", int(certs.Valid/(24*time.Hour)), "validity period of the certificates, in days")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case len(s.peers)+len(s.clients)+len(s.mirrors) == 0:
			return cli.Usagef(cmd, "no certificates requested: set --peers, --mirror or --client")
		case len(s.mirrorHosts) > 0 && len(s.mirrors) == 0:
			return cli.Usagef(cmd, "--mirror-host needs --mirror")
		case slices.Contains(s.mirrors, ""):
			return cli.Usagef(cmd, "--mirror: a name is empty")
		case s.days < 1:
			return cli.Usagef(cmd, "--days %d: want 1 or more", s.days)
		}
		return s.issue(cmd)
	}
	return cmd
}

// issue issues the missing certificates and prints a line for each directory.
func (s *certsFlags) issue(cmd *cobra.Command) error {
	store, err := certs.OpenStore(s.out)
	if err != nil {
		return err
	}
	retired := whyRetired(s.out)
	for _, r := range s.requests() {
		dir, err := store.Issue(r)
		if err == nil && retired != "" {
			cmd.PrintErrf("warning: signing with a CA that appears to be retired: %s\n"+
				"Nodes may reject the new certificates. If so, remove them, and set --out to the directory with the current CA.\n", retired)
			retired = ""
		}
		switch {
		case err == nil && r.NotAfter.After(store.Ends()):
			fmt.Fprintf(cmd.OutOrStdout(), "%s: created, valid until %s, when the CA expires\n", dir, store.Ends().Local().Format(time.DateOnly))
		case err == nil:
			fmt.Fprintf(cmd.OutOrStdout(), "%s: created, valid until %s\n", dir, r.NotAfter.Format(time.DateOnly))
		case errors.Is(err, fs.ErrExist):
			fmt.Fprintf(cmd.OutOrStdout(), "%s: already exists, left unchanged\n", dir)
		default:
			return err
		}
	}
	return nil
}

// requests returns the certificates to issue. A member's certificate is valid for --host, the
// loopback names and the host of its address in --peers. A mirror's certificate is not valid for
// --host, so that its holder cannot pose as a member to an administrator.
func (s *certsFlags) requests() []certs.Request {
	until := time.Now().AddDate(0, 0, s.days)
	var requests []certs.Request
	for _, peer := range s.peers {
		hosts := append(s.hosts[:len(s.hosts):len(s.hosts)], localHosts...)
		if host, _, err := net.SplitHostPort(peer.Address); err == nil && host != "" {
			hosts = append(hosts, host)
		}
		requests = append(requests, certs.Request{Name: certs.Member(peer.ID), Hosts: hosts, NotAfter: until})
	}
	for _, mirror := range s.mirrors {
		requests = append(requests, certs.Request{Name: certs.Mirror(mirror), Hosts: slices.Concat(s.mirrorHosts, localHosts), NotAfter: until})
	}
	for _, client := range s.clients {
		requests = append(requests, certs.Request{Name: certs.Client(client), NotAfter: until})
	}
	return requests
}
