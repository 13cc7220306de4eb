// Package commands implements the commands that call a cluster or work on local files:
// reads, writes, watches, status, membership, certificates, backups and man pages.
package commands
