// Package history tests past states: the history, reverts, backups and restores.
package history
