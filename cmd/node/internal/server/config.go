package server

import (
	"cmp"
	"io"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/logqueue"
	"example.com/gstate/internal/serve/nodeflags"
)

type runConfig struct {
	nodeflags.Node
	// http and couch are the addresses of the two APIs. couch may be empty.
	http, couch string
	page        service.PageMode
	origins     []string
	security    securityFlags
	limits      limitFlags
	logLevel    string
	logJSON     bool
	file        string
	// untilInputEnds stops the node at EOF on standard input. A parent process holds the other end
	// of the pipe, so its nodes stop however it dies.
	untilInputEnds bool
	// partition lets that parent partition the node. It is nil unless untilInputEnds is set.
	partition *partitionNetwork
}

// register adds the flags to cmd, and returns the names of those that the environment and the
// config file may also set.
func (c *runConfig) register(cmd *cobra.Command) (settings []string) {
	// Let each request's own timeout bound the wait for a leader.
	c.Config.LeaderWait = web.MaxTimeout
	flags := pflag.NewFlagSet("settings", pflag.ContinueOnError)
	flags.SortFlags = false
	c.Node.Register(flags)
	c.page = service.PageRead
	flags.StringVar(&c.http, "http", cli.DefaultAddress, "`address` of the HTTP API, the metrics and the web UI")
	flags.Var(nodeflags.Choice(&c.page, "mode", service.PageRead, service.PageWrite, service.PageOff), "page", "mode of the web UI at /: read, write or off")
	flags.StringSliceVar(&c.origins, "cors-origin", nil, "`origin`s whose pages may use the HTTP API from a browser, such as https://app.example.com (default: none)")
	flags.StringVar(&c.couch, "couch", "", "`address` to serve the CouchDB API on, such as 127.0.0.1:5984 (default: disabled)")
	c.limits.register(flags)
	c.security.register(flags)
	flags.StringVar(&c.logLevel, "log-level", "info",
		"minimum log `level`: trace, debug, info, warn, error or off")
	flags.BoolVar(&c.logJSON, "log-json", false, "log in JSON, one object per line")
	flags.VisitAll(func(flag *pflag.Flag) { settings = append(settings, flag.Name) })
	cmd.Flags().AddFlagSet(flags)
	cmd.Flags().StringVar(&c.file, "config", "", "config `file`: JSON or YAML whose keys are the names of these flags")
	cmd.Flags().BoolVar(&c.untilInputEnds, "until-input-ends", false, "shut down when standard input is closed")
	cmd.Flags().Lookup("until-input-ends").Hidden = true
	// The other commands still define these flags, so that fill can explain why it refuses them.
	for _, name := range []string{"dev", "mirror"} {
		flags.Lookup(name).Hidden = cmd.Name() != "run"
	}
	slices.Sort(settings)
	return settings
}

// fill sets the remaining flags from the environment and the config file, and validates them. Its
// error is a usage error, unless it is from nodeflags.CheckListenAddresses.
func (c *runConfig) fill(cmd *cobra.Command, settings []string) error {
	warnings := c.WarnAfterError
	defer func() { warnings(func(text string) { c.logger(cmd.ErrOrStderr()).Warn(text) }) }()
	if err := cli.FillFlags(cmd, []string{"config"}, nodeflags.FromEnvironment()); err != nil {
		return err
	}
	sources := []nodeflags.Source{nodeflags.FromEnvironment()}
	var file nodeflags.Source
	if c.file != "" {
		var err error
		if file, err = cli.FromFile(c.file, settings); err != nil {
			return cli.Usagef(cmd, "%w", err)
		}
		sources = append(sources, file)
	}
	if err := cli.FillFlags(cmd, settings, sources...); err != nil {
		return err
	}
	for _, origin := range c.origins {
		if err := web.CheckOrigin(origin); err != nil {
			return cli.Usagef(cmd, "--cors-origin: %w", err)
		}
	}
	for name, set := range map[string]bool{"dev": c.Config.Dev, "mirror": c.Config.Mirror} {
		if set && cmd.Name() != "run" {
			return cli.Usagef(cmd, "--%s applies only to run", name)
		}
	}
	if hclog.LevelFromString(c.logLevel) == hclog.NoLevel {
		return cli.Usagef(cmd, "--log-level %s: want trace, debug, info, warn, error or off", c.logLevel)
	}
	if c.Config.Dev && c.Certs == "" && !c.Plaintext && c.security == (securityFlags{}) {
		nodeflags.OnLoopback(&c.http)
		nodeflags.OnLoopback(&c.couch)
	}
	// Only run needs the backup stores. The other commands may lack their credentials.
	if err := cmp.Or(c.Complete(cli.Extensions(), cmd.Name() == "run"), c.security.check(), c.limits.check()); err != nil {
		return cli.Usagef(cmd, "%w", err)
	}
	logger := c.logger(cmd.ErrOrStderr())
	for _, label := range file.Empty {
		logger.Warn(label + " has no value; if it is meant to be null or to begin with #, quote it")
	}
	warnings = c.Warn // the configuration is complete
	return nodeflags.CheckListenAddresses(cmd.Flags(), "http", "couch", "listen")
}

// logTime is the timestamp format of the log. Unlike time.RFC3339Nano it keeps trailing zeros, so
// that the lines align.
const logTime = "2006-01-02T15:04:05.000000Z07:00"

func (c *runConfig) logger(out io.Writer) hclog.Logger {
	logger := hclog.New(&hclog.LoggerOptions{
		Name:       "node",
		Level:      hclog.LevelFromString(c.logLevel),
		JSONFormat: c.logJSON,
		Output:     out,
		TimeFormat: logTime,
	})
	if queued, ok := out.(*logqueue.Writer); ok {
		return queued.Adopt(logger)
	}
	return logger
}

// settingsExample is a config file for one of three nodes on one machine. It omits the ID, so that
// nodes on separate machines can share such a file.
const settingsExample = `  {
    "peers": {"a": "127.0.0.1:7001", "b": "127.0.0.1:7002",
              "c": "127.0.0.1:7003"},
    "data": "./data",
    "http": "127.0.0.1:8003",
    "snapshot-age": "30m"
  }`
