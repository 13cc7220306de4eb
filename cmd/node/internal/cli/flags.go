// Package cli holds what the commands share: connection flags, settings from the
// environment and from files, argument checks, shell completion, and the mapping
// from errors to exit statuses and hints.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/serve/nodeflags"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// ClientFlags holds the flags shared by all client commands.
type ClientFlags struct {
	// addresses are node URLs or host:port pairs.
	addresses []string
	// certs is the client's certificate directory, if any.
	certs     string
	tokenFile string
	// timeout bounds a call across all addresses, and the time to open a stream.
	timeout time.Duration
	// JSON prints the node's response, including an error response, as JSON.
	JSON bool
	// Path is the first argument of a command whose Args come from WithPath.
	Path tree.Path
}

const JSONFlag = "json"

// Register adds the connection flags and --json to cmd.
func (c *ClientFlags) Register(cmd *cobra.Command) {
	c.RegisterConnection(cmd)
	cmd.Flags().BoolVar(&c.JSON, JSONFlag, false, "print the full response as JSON, and errors from a node as JSON on stderr")
}

// RegisterConnection adds only the connection flags to cmd.
func (c *ClientFlags) RegisterConnection(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&c.addresses, "addr", []string{DefaultAddress}, "`URL`s of nodes, tried in order (GSTATE_ADDR)")
	flags.Lookup("addr").DefValue = DefaultAddress // without the brackets of a list
	flags.StringVar(&c.certs, "certs", "", "`directory` with the client certificate, or with only ca.crt; enables HTTPS (GSTATE_CERTS)")
	flags.StringVar(&c.tokenFile, "token-file", "", "`file` with the client's token, read for each request (GSTATE_TOKEN_FILE, or the token itself in GSTATE_TOKEN)")
	flags.DurationVar(&c.timeout, "timeout", api.DefaultTimeout,
		"timeout for the request across all addresses; at most 1m (GSTATE_TIMEOUT)")
}

// DefaultToMaxTimeout makes the longest timeout the default of a command whose request can take long. The flags
// must be registered already.
func (c *ClientFlags) DefaultToMaxTimeout(cmd *cobra.Command) {
	c.timeout, cmd.Flags().Lookup("timeout").DefValue = api.MaxTimeout, api.MaxTimeout.String()
}

// Client returns a client configured by the flags and the environment. The caller must close it.
// The error is a usage error, and never contains the token.
func (c *ClientFlags) Client(cmd *cobra.Command) (nodes *client.Client, err error) {
	if err := FillFlags(cmd, []string{"addr", "certs", "token-file", "timeout"}, nodeflags.FromEnvironment()); err != nil {
		return nil, err
	}
	if c.timeout < time.Millisecond || c.timeout > api.MaxTimeout {
		return nil, Usagef(cmd, "--timeout %v: want 1ms to %v", c.timeout, api.MaxTimeout)
	}
	cfg := client.Config{Addresses: c.addresses, Timeout: c.timeout}
	if c.tokenFile == "" {
		// The token has no flag, because other local users can read a process's arguments.
		cfg.Token = os.Getenv(tokenVariable)
	} else {
		file, err := openTokenFile(c.tokenFile, func(err error) { cmd.PrintErrln("warning: --token-file: keeping the previous token:", err) })
		if err != nil {
			return nil, Usagef(cmd, "--token-file: %w", err)
		}
		cfg.TokenFunc = func() (string, error) { return file.current(), nil }
	}
	if c.certs != "" {
		dir, err := certs.OpenClientFolder(c.certs, func(err error) { cmd.PrintErrln("warning: --certs:", err) })
		if err != nil {
			return nil, Usagef(cmd, "--certs: %w", err)
		}
		cfg.Credentials = dir.Credentials
	}
	switch nodes, err = client.New(cfg); {
	case errors.Is(err, client.ErrUnauthenticated):
		return nil, Usagef(cmd, "%s: %w", tokenVariable, err)
	case err != nil:
		return nil, Usagef(cmd, "--addr: %w", err)
	}
	return nodes, nil
}

// WithPath returns a validator that calls check, and then parses the first argument into c.Path. The
// default is the root.
func (c *ClientFlags) WithPath(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) (err error) {
		if err := check(cmd, args); err != nil || len(args) == 0 {
			return err
		}
		if c.Path, err = ParsePath(args[0]); err != nil {
			return Usagef(cmd, "PATH: %w", err)
		}
		return nil
	}
}

// WithClient returns a RunE function that calls run with a client, and then closes the client.
func (c *ClientFlags) WithClient(run func(nodes *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		nodes, err := c.Client(cmd)
		if err != nil {
			return err
		}
		defer nodes.Close()
		return run(nodes, args)
	}
}

// Action is the work of a command, and returns the text to print. It must pass raw to its request,
// whose response --json prints instead.
type Action func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error)

// Call runs do with a client and prints its result.
func (c *ClientFlags) Call(cmd *cobra.Command, args []string, do Action) error {
	nodes, err := c.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	var response []byte
	text, err := do(cmd.Context(), nodes, args, client.RawResponse(&response))
	if err != nil {
		return err
	}
	return c.PrintResponse(cmd, response, text)
}

// Command registers the flags on cmd, makes it call do, and returns it.
func (c *ClientFlags) Command(cmd *cobra.Command, do Action) *cobra.Command {
	c.Register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return c.Call(cmd, args, do) }
	return cmd
}

// PrintResponse prints the raw response if --json is set, and text otherwise.
func (c *ClientFlags) PrintResponse(cmd *cobra.Command, response []byte, text string) error {
	if c.JSON {
		text = strings.TrimSpace(string(response))
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), text)
	return err
}

// DefaultAddress is the default HTTP address of a node. It is a loopback address, because by
// default every client has full access.
const DefaultAddress = nodeflags.DefaultHTTPAddress
