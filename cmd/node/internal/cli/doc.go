// Package cli holds what the commands share: connection flags, settings from the
// environment and from files, argument checks, shell completion, and the mapping
// from errors to exit statuses and hints.
package cli
