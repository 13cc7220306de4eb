package cluster

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/logqueue"
)

// Slog adapts a [slog.Logger] for use as [Config].Logger. The slog handler decides
// which levels are written. The attribute "part" names the component, if any, such as
// gstate.transport. hclog's trace level becomes slog.LevelDebug-4.
//
// Each attribute of gstate and Raft has the same type in all lines: a string, a number,
// a boolean, a duration or a time. Other values are converted to text. A key that slog
// reserves (time, level, msg and source), or a second "part", gets the prefix "attr_".
// Raft uses "from" both for a peer and for a log index; the index is written as "from_index".
func Slog(logger *slog.Logger) hclog.Logger {
	lines := hclog.NewInterceptLogger(&hclog.LoggerOptions{Level: hclog.Off, Output: io.Discard})
	lines.RegisterSink(slogSink{logger})
	return slogLogger{lines, logger}
}

// Logger returns a logger that writes to [Config].Logger, or [slog.Default] if that is
// nil. Recipes and settings report their failures to it. It never returns nil, and
// works after [Node.Close].
//
// gstate's own lines never wait for a blocked log. A line that you write to this logger can: with [Slog] and
// with the default logger, it goes straight to your handler, which sees its values unchanged.
func (n *Node) Logger() *slog.Logger {
	if _, ok := n.cfg.Logger.(noLogger); ok {
		return slog.Default()
	}
	if configured, ok := n.logs.Logger.(slogLogger); ok {
		return configured.target.With(partKey, n.log.Name())
	}
	return slog.New(hclogHandler{logger: n.log})
}

// queued returns logger, which is a result of Logger, in a form that does not wait for a blocked log.
func (n *Node) queued(logger *slog.Logger) *slog.Logger {
	if _, isQueued := logger.Handler().(hclogHandler); isQueued {
		return logger
	}
	return slog.New(n.logs.Handler(logger.Handler()))
}

// flushLog waits for the queued lines of a node that has stopped. A node that has failed waits only
// briefly, because its service learns of the failure afterwards.
func (n *Node) flushLog() {
	if request := n.stopRequest.Load(); request != nil {
		n.logs.FlushContext(request.caller)
	} else {
		n.logs.Flush()
	}
}

// queueLogger puts a queue before Config.Logger, unless it has one.
func queueLogger(configured hclog.Logger) *logqueue.Logger {
	if none, ok := configured.(noLogger); ok { // only the lines for the default logger take the queue
		return logqueue.New(func(dropped uint64) { slog.Warn(logqueue.DroppedMessage, "lines", dropped) }).Logger(none.Logger)
	}
	return logqueue.Wrap(configured)
}

// partKey is the attribute that names a line's component.
const partKey = "part"

// noLogger replaces a nil Config.Logger.
type noLogger struct{ hclog.Logger }

// slogLogger is the result of Slog.
type slogLogger struct {
	hclog.InterceptLogger
	target *slog.Logger
}

// WritesLevel implements logqueue.Filter.
func (l slogLogger) WritesLevel(level hclog.Level) bool {
	return l.target.Enabled(context.Background(), slogLevel(level))
}

// slogLevel returns the level of the same name. hclog's are 1 apart, and slog's 4.
func slogLevel(level hclog.Level) slog.Level { return slog.LevelInfo + 4*slog.Level(level-hclog.Info) }

// slogSink implements hclog.SinkAdapter.
type slogSink struct{ logger *slog.Logger }

func (s slogSink) Accept(part string, level hclog.Level, message string, args ...any) {
	ctx, severity := context.Background(), slogLevel(level)
	if !s.logger.Enabled(ctx, severity) {
		return
	}
	var source [1]uintptr
	runtime.Callers(1, source[:])
	record := slog.NewRecord(time.Now(), severity, message, source[0])
	if part != "" {
		record.AddAttrs(slog.String(partKey, part))
	}
	for _, a := range appendFlat(nil, "", slog.Group("", args...)) {
		a.Value = scalar(a.Value)
		switch a.Key {
		case slog.TimeKey, slog.LevelKey, slog.MessageKey, slog.SourceKey, partKey:
			a.Key = "attr_" + a.Key
		case logqueue.TimeKey:
			if a.Value.Kind() == slog.KindTime {
				record.Time = a.Value.Time()
				continue
			}
		case "from": // Raft uses this key both for a peer and for a log index
			if a.Value.Kind() == slog.KindUint64 {
				a.Key = "from_index"
			}
		}
		record.AddAttrs(a)
	}
	_ = s.logger.Handler().Handle(ctx, record) // there is no other log for its error
}

// scalar converts v to text, unless it is a number, a boolean, a duration or a time. Raft logs a peer as
// an ID, an address or a struct under one key, and a log store that indexes a key needs one type for it.
func scalar(v slog.Value) slog.Value {
	if v.Kind() != slog.KindAny {
		return v
	}
	switch value := v.Any().(type) {
	case error, fmt.Stringer:
	case []byte:
		return slog.StringValue(fmt.Sprintf("%x", value))
	case hclog.Format:
		if len(value) > 0 {
			return slog.StringValue(fmt.Sprintf(fmt.Sprint(value[0]), value[1:]...))
		}
	default:
		if number := reflect.ValueOf(value); number.CanInt() {
			return slog.Int64Value(number.Int())
		} else if number.CanUint() {
			return slog.Uint64Value(number.Uint())
		}
	}
	return slog.StringValue(fmt.Sprint(v.Any()))
}

// appendFlat appends a to attrs, with prefix before its key. It replaces a group by its members,
// whose keys become "group.key".
func appendFlat(attrs []slog.Attr, prefix string, a slog.Attr) []slog.Attr {
	value := a.Value.Resolve()
	if value.Kind() != slog.KindGroup {
		if a.Key == "" && value.Any() == nil {
			return attrs
		}
		return append(attrs, slog.Attr{Key: prefix + a.Key, Value: value})
	}
	if a.Key != "" {
		prefix += a.Key + "."
	}
	for _, member := range value.Group() {
		attrs = appendFlat(attrs, prefix, member)
	}
	return attrs
}

// hclogHandler is a slog.Handler that writes to an hclog.Logger.
type hclogHandler struct {
	logger hclog.Logger
	attrs  []slog.Attr
	// prefix has the names of the open groups, each followed by a dot.
	prefix string
}

// Enabled leaves the decision to the logger, whose own level says nothing about its sinks.
func (hclogHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h hclogHandler) Handle(_ context.Context, record slog.Record) error {
	attrs := slices.Clip(h.attrs)
	for a := range record.Attrs {
		attrs = appendFlat(attrs, h.prefix, a)
	}
	var args []any
	for _, a := range attrs {
		args = append(args, a.Key, a.Value.Any())
	}
	// The shift rounds a level between two of hclog's down.
	h.logger.Log(hclog.Info+hclog.Level(min(max(record.Level>>2, -2), 2)), record.Message, args...)
	return nil
}

func (h hclogHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = appendFlat(slices.Clip(h.attrs), h.prefix, slog.Attr{Value: slog.GroupValue(attrs...)})
	return h
}

func (h hclogHandler) WithGroup(name string) slog.Handler {
	if name != "" {
		h.prefix += name + "."
	}
	return h
}
