// Command node is the gstate server and its command-line client. It runs the
// nodes of a cluster, reads, writes and watches the tree over HTTP, and manages
// members, certificates, backups and data directories.
//
// To see a three-node cluster survive the loss of its leader:
//
//	go run ./cmd/node demo
//
// The program takes its name from its executable. The manual calls it gstate:
//
//	go install ./cmd/node/gstate
//	gstate run --id solo --data ./solo --peers solo=127.0.0.1:7000
//
// Then, in another terminal:
//
//	gstate set users.anna '{"name": "Anna", "age": 41}'
//	gstate get users.anna
//	gstate watch users
//
// Results go to standard output. An error is one line on standard error, and
// the exit status tells its kind. Status 7 means that the outcome of a write is
// unknown: resolve it with the outcome command, or read the item, before you
// retry.
//
// Every command has --help. In the repository, docs/cli.md describes the
// commands, exit statuses and configuration, docs/operations.md deployment and
// membership changes, and docs/runbooks.md recovery from a lost disk or a lost quorum.
package main
