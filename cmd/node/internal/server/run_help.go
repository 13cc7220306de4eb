package server

// runHelp is the description of the run command.
const runHelp = `run starts a node and serves the tree over HTTP. On SIGTERM, SIGINT or SIGHUP
it transfers leadership and exits with status 0. To bootstrap a cluster,
start every node with the same --peers, in any order; it forms once all are
running. Use the same command for every restart. Changing --peers does not
change a cluster: add nodes with --join. A node that is not in --peers joins
through them, if it has the join token and its own --advertise address.

A node that lists only itself, and has a join token or --certs, needs
'node init' before its first start. So does a new cluster that must start
without some of its peers.

With --dev, run needs no other flag. It starts a single node without a peer
port, whose data is lost at exit unless --data is set.

With --mirror, run needs only --join and credentials. A mirror has the whole
tree in memory and serves the whole API, but is not a member: it has no vote,
data directory or peer port, and can be killed at any time.

run prints one line when the node knows a leader and has caught up. Every
flag can also be set by an environment variable (--snapshot-age is
GSTATE_SNAPSHOT_AGE) or in a config file (--config). Flags override the
environment, which overrides the file.

An empty value is often the result of an unset shell variable. It is an error
on the command line for --backup-to, --backup-recipient, --restore-from,
--certs, --policy and --config. An empty environment variable or config key
counts as unset, but is an error if that would expose data, as with an empty
backup-recipient beside backup-to.

Without --certs, the node uses no TLS, accepts only loopback addresses, and
gives every local client full access. With --certs, all ports use TLS: nodes
authenticate each other, and clients need a certificate or a token listed in
--policy.

A config file is JSON or YAML, and its keys are flag names. This is the
cluster.json used in the examples:

` + settingsExample

// runExample has its examples.
const runExample = `  # a single node for development
  node run --dev

  # a one-node cluster
  node run --id solo --data ./solo --peers solo=127.0.0.1:7000

  # nodes a and b of a three-node cluster on one machine
  node run --id a --data ./a --http 127.0.0.1:8001 \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003
  node run --id b --data ./b --http 127.0.0.1:8002 \
    --peers a=127.0.0.1:7001,b=127.0.0.1:7002,c=127.0.0.1:7003

  # node c, with the config file above
  GSTATE_ID=c node run --config cluster.json

  # a fourth node; all nodes need the same GSTATE_JOIN_TOKEN
  node run --id d --data ./d --http 127.0.0.1:8004 \
    --join 127.0.0.1:7001 --advertise 127.0.0.1:7004

  # a mirror; it and the members need the same GSTATE_MIRROR_TOKEN
  node run --mirror --join 127.0.0.1:7001 --http 127.0.0.1:8005`
