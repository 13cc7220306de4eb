package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/transport/certs"
)

// localHosts are the names at which each member is reached on its own machine.
var localHosts = []string{"localhost", "127.0.0.1", "::1"}

// signing is what 'node certs' is told.
type signing struct {
	out     string
	peers   []cluster.Peer
	clients []string
	hosts   []string
	days    int
}

// newCertsCommand returns the command that makes the certificates of a cluster.
func newCertsCommand() *cobra.Command {
	var s signing
	cmd := &cobra.Command{
		Use:   "certs",
		Short: "Make the certificates of members and clients",
		Long: `certs makes an authority for one cluster, and a folder with a certificate for
each member and each client. Copy member-a to the machine of member a, and give
it to 'node run' as --certs; client-ops is for those who call, as theirs. The
folder "authority" can make further members: keep it off all machines that run
one.

What is there already stays as it is, so the same command with a further member
or client makes what is missing. To renew a certificate, remove its folder, run
the command again, and copy the files over the former ones: a member that runs
takes them from then on.`,
		Example: `  node certs --client ops \
    --peers a=10.0.0.1:7001,b=10.0.0.2:7001,c=10.0.0.3:7001
  node run --id a --data ./a --certs certs/member-a --http 10.0.0.1:8001 \
    --peers a=10.0.0.1:7001,b=10.0.0.2:7001,c=10.0.0.3:7001
  node status --certs certs/client-ops --addr 10.0.0.1:8001`,
		Args: arguments(),
	}
	flags := cmd.Flags()
	flags.StringVar(&s.out, "out", "certs", "`folder` for all of it")
	flags.Var((*peerList)(&s.peers), "peers", "members to make certificates for, as for the command run")
	flags.StringSliceVar(&s.clients, "client", nil, "`names` of clients to make certificates for")
	flags.StringSliceVar(&s.hosts, "host", nil, "further `names` at which clients reach the members by HTTPS")
	flags.IntVar(&s.days, "days", int(certs.Valid/(24*time.Hour)), "how long the certificates are good")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case len(s.peers)+len(s.clients) == 0:
			return usagef(cmd, "neither --peers nor --client is given: nobody needs a certificate")
		case s.days < 1:
			return usagef(cmd, "--days %d: want 1 or more", s.days)
		}
		return s.make(cmd)
	}
	return cmd
}

// make makes what is missing, and prints a line for each folder.
func (s *signing) make(cmd *cobra.Command) error {
	store, err := certs.OpenStore(s.out)
	if err != nil {
		return err
	}
	for _, r := range s.requests() {
		folder, err := store.Issue(r)
		switch {
		case err == nil && r.NotAfter.After(store.Ends()):
			fmt.Fprintf(cmd.OutOrStdout(), "%s: made, good until %s, when the authority ends\n", folder, store.Ends().Local().Format(time.DateOnly))
		case err == nil:
			fmt.Fprintf(cmd.OutOrStdout(), "%s: made, good until %s\n", folder, r.NotAfter.Format(time.DateOnly))
		case errors.Is(err, fs.ErrExist):
			fmt.Fprintf(cmd.OutOrStdout(), "%s: was there already, and stays as it is\n", folder)
		default:
			return err
		}
	}
	return nil
}

// requests are the certificates that were asked for. A member is reached by HTTPS
// at the host of its address in --peers, and on its own machine.
func (s *signing) requests() []certs.Request {
	until := time.Now().AddDate(0, 0, s.days)
	var requests []certs.Request
	for _, peer := range s.peers {
		hosts := append(s.hosts[:len(s.hosts):len(s.hosts)], localHosts...)
		if host, _, err := net.SplitHostPort(peer.Address); err == nil && host != "" {
			hosts = append(hosts, host)
		}
		requests = append(requests, certs.Request{Name: certs.Member(peer.ID), Hosts: hosts, NotAfter: until})
	}
	for _, client := range s.clients {
		requests = append(requests, certs.Request{Name: certs.Client(client), NotAfter: until})
	}
	return requests
}
