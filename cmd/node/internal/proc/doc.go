// Package proc has the process-level helpers of the commands: shutdown signals,
// cancellable sleep, the lifetime of child processes, and free ports.
package proc
