package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

// main exits with the status that run returns. A shutdown signal cancels run's context, so that a
// node or the demo stops gracefully.
func main() {
	ctx, release := signal.NotifyContext(context.Background(), shutdownSignals(signal.Ignored)...)
	// Restore the default action after the first signal, so that a second one exits immediately.
	context.AfterFunc(ctx, release)
	os.Exit(run(ctx, os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// shutdownSignals returns the signals that request a graceful shutdown. It omits SIGHUP if that is
// ignored, because catching it would defeat nohup.
func shutdownSignals(ignored func(os.Signal) bool) []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// run executes the command line args, including the program name, and returns the exit status. If
// ctx is canceled, it returns as soon as the command has cleaned up. Results go to stdout, and
// everything else to stderr.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	name := programName(args[0])
	root := newRootCommand(name)
	root.SetArgs(args[1:])
	root.SetIn(stdin)
	stdout, stderr = &escapingWriter{out: stdout}, &escapingWriter{out: stderr}
	root.SetOut(stdout)
	root.SetErr(stderr)
	executed, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	if status, ok := errors.AsType[commandStatus](err); ok {
		return int(status)
	}
	code, hint := explain(err)
	if text, ok := problemJSON(executed, err); ok {
		fmt.Fprintln(stderr, text)
		return code
	}
	fmt.Fprintln(stderr, escapeUnprintable(name+": "+oneLine(err)+commandsOf(root).as(typed(args[0], name), hint)))
	return code
}

// oneLine returns the message of err on one line, for log collectors and grep.
func oneLine(err error) string {
	return strings.Join(strings.FieldsFunc(err.Error(), func(r rune) bool { return r == '\n' || r == '\r' }), "; ")
}
