package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/transport/certs"
)

// clientFlags holds the flags shared by all client commands.
type clientFlags struct {
	// addresses are node URLs or host:port pairs.
	addresses []string
	// certs is the client's certificate directory, if any.
	certs string
	// tokenFile is the file with the client's token, if any.
	tokenFile string
	// timeout bounds a call across all addresses, and the time to open a stream.
	timeout time.Duration
	// json prints the node's response, including an error response, as JSON.
	json bool
}

const jsonFlag = "json"

// register adds the connection flags and --json to cmd.
func (c *clientFlags) register(cmd *cobra.Command) {
	c.registerNodes(cmd)
	cmd.Flags().BoolVar(&c.json, jsonFlag, false, "print the full response as JSON, and errors from a node as JSON on stderr")
}

// registerNodes adds only the connection flags to cmd.
func (c *clientFlags) registerNodes(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&c.addresses, "addr", []string{defaultAddress}, "`URL`s of nodes, tried in order (GSTATE_ADDR)")
	flags.Lookup("addr").DefValue = defaultAddress // without the brackets of a list
	flags.StringVar(&c.certs, "certs", "", "`directory` with the client certificate, or with only ca.crt; enables HTTPS (GSTATE_CERTS)")
	flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the client's token (GSTATE_TOKEN_FILE, or the token itself in GSTATE_TOKEN)")
	flags.DurationVar(&c.timeout, "timeout", api.DefaultTimeout,
		"timeout for the request across all addresses; at most 1m (GSTATE_TIMEOUT)")
}

// client returns a client configured by the flags and the environment. The caller must close it.
// The error is a usage error, and never contains the token.
func (c *clientFlags) client(cmd *cobra.Command) (nodes *client.Client, err error) {
	if err := fillFlags(cmd, []string{"addr", "certs", "token-file", "timeout"}, fromEnvironment()); err != nil {
		return nil, err
	}
	if c.timeout < time.Millisecond || c.timeout > api.MaxTimeout {
		return nil, usagef(cmd, "--timeout %v: want 1ms to %v", c.timeout, api.MaxTimeout)
	}
	// The token has no flag, because other local users can read a process's arguments.
	cfg := client.Config{Addresses: c.addresses, Timeout: c.timeout, Token: os.Getenv(environmentPrefix + "TOKEN")}
	if c.tokenFile != "" {
		if cfg.Token, err = readToken(c.tokenFile); err != nil {
			return nil, usagef(cmd, "--token-file: %w", err)
		}
	}
	if c.certs != "" {
		if cfg.TLS, err = clientTLS(c.certs); err != nil {
			return nil, usagef(cmd, "--certs: %w", err)
		}
	}
	if nodes, err = client.New(cfg); err != nil {
		return nil, usagef(cmd, "--addr: %w", err)
	}
	return nodes, nil
}

// call runs do with a client and prints the text that it returns. do must pass raw to its
// request, whose response --json prints instead.
func (c *clientFlags) call(cmd *cobra.Command, do func(ctx context.Context, nodes *client.Client, raw client.Option) (string, error)) error {
	nodes, err := c.client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	var response []byte
	text, err := do(cmd.Context(), nodes, client.RawResponse(&response))
	if err != nil {
		return err
	}
	return c.printResponse(cmd, response, text)
}

// printResponse prints the raw response if --json is set, and text otherwise.
func (c *clientFlags) printResponse(cmd *cobra.Command, response []byte, text string) error {
	if c.json {
		text = strings.TrimSpace(string(response))
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// clientTLS loads a client's certificate directory. For a client that uses a token, the directory
// may contain only the CA certificate.
func clientTLS(path string) (*tls.Config, error) {
	// Reloading is unnecessary: certificates are valid for months, and commands exit sooner.
	folder, err := certs.OpenFolder(path, func(error) {})
	if err == nil {
		return folder.Credentials().ClientConfig(), nil
	}
	if _, missing := os.Stat(filepath.Join(path, certs.CertificateFile)); !errors.Is(missing, fs.ErrNotExist) {
		return nil, err
	}
	authorities := x509.NewCertPool()
	if text, unread := os.ReadFile(filepath.Join(path, certs.AuthorityFile)); unread != nil || !authorities.AppendCertsFromPEM(text) {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: authorities}, nil
}

// readToken reads the token in a file.
func readToken(path string) (string, error) {
	content, err := os.ReadFile(path)
	token := strings.TrimSpace(string(content))
	if err == nil && (token == "" || strings.ContainsAny(token, " \r\n\t")) {
		err = fmt.Errorf("%s: want a file with one token", path)
	}
	return token, err
}

// defaultAddress is the default HTTP address of a node. It is a loopback address, because by
// default every client has full access.
const defaultAddress = "127.0.0.1:8001"

// peerList is a pflag.Value for a list of members: a=host:port,b=host:port.
type peerList []cluster.Peer

func (l *peerList) String() string {
	pairs := make([]string, len(*l))
	for i, peer := range *l {
		pairs[i] = peer.ID + "=" + peer.Address
	}
	return strings.Join(pairs, ",")
}

// Set replaces the list. It rejects malformed entries and duplicate IDs.
func (l *peerList) Set(text string) error {
	*l = nil
	for pair := range strings.SplitSeq(text, ",") {
		id, address, ok := strings.Cut(strings.TrimSpace(pair), "=")
		if !ok || id == "" || address == "" {
			return fmt.Errorf("%q: want id=host:port", pair)
		}
		if slices.ContainsFunc(*l, func(known cluster.Peer) bool { return known.ID == id }) {
			return errors.New("member " + id + " is listed twice")
		}
		*l = append(*l, cluster.Peer{ID: id, Address: address})
	}
	return nil
}

func (l *peerList) Type() string { return "id=address,..." }
