package monitoring

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// blockingLog is a slog.Handler and an io.Writer that can be blocked.
type blockingLog struct {
	slog.Handler
	blocked atomic.Bool
	gate    chan struct{}
	mu      sync.Mutex
	records []slog.Record
}

func newBlockingLog() *blockingLog {
	return &blockingLog{Handler: slog.NewTextHandler(nil, nil), gate: make(chan struct{})}
}

func (l *blockingLog) WithAttrs([]slog.Attr) slog.Handler { return l }

func (l *blockingLog) Handle(_ context.Context, record slog.Record) error {
	if l.blocked.Load() {
		<-l.gate
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.records = append(l.records, record)
	return nil
}

func (l *blockingLog) Write(p []byte) (int, error) {
	return len(p), l.Handle(context.Background(), slog.Record{Message: string(p)})
}

func (l *blockingLog) resume() {
	if l.blocked.Swap(false) {
		close(l.gate)
	}
	synctest.Wait()
}

func (l *blockingLog) last(message string) (slog.Record, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, record := range slices.Backward(l.records) {
		if record.Message == message {
			return record, true
		}
	}
	return slog.Record{}, false
}

func TestClusterFailsOverAndStopsWhileItsLoggersAreBlocked(t *testing.T) {
	for name, adapt := range map[string]func(*blockingLog) hclog.Logger{
		"slog": func(l *blockingLog) hclog.Logger { return cluster.Slog(slog.New(l)) },
		"hclog": func(l *blockingLog) hclog.Logger {
			return hclog.New(&hclog.LoggerOptions{Output: l, Level: hclog.Trace})
		},
	} {
		t.Run(name, func(t *testing.T) {
			var logs sync.Map
			tune := func(cfg *cluster.Config) {
				log := newBlockingLog()
				logs.Store(cfg.ID, log)
				cfg.Logger = adapt(log)
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				leader, follower := v.Leader(), v.Follower()
				for _, log := range logs.Range {
					log.(*blockingLog).blocked.Store(true)
					defer log.(*blockingLog).resume()
				}
				v.Kill(leader)
				v.Leader()
				node := v.Node(follower)
				nodehook.Open(node.Internals()).Queued(node.Logger()).Error("a recipe has failed")
				if _, err := node.Set(testcluster.Within(t, 10*time.Second), tree.Path{"a"}, 1); err != nil {
					t.Error(err)
				}
				start := time.Now()
				v.Stop(follower)
				if took := time.Since(start); took > 3*time.Second {
					t.Errorf("the stop took %v", took)
				}
			})
		})
	}
}

func TestBlockedLoggerGetsTheLastLinesWithTheirTimes(t *testing.T) {
	var log *blockingLog
	tune := func(cfg *cluster.Config) {
		log = newBlockingLog()
		cfg.Logger = cluster.Slog(slog.New(log))
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		log.blocked.Store(true)
		for logger := nodehook.Open(node.Internals()).Queued(node.Logger()); scenarios.MetricValue(node, "gstate_log_lines_dropped_total") == 0; {
			for range 1000 {
				logger.Warn("flood", "error", errors.ErrUnsupported)
			}
		}
		v.Stop("a")
		stopped := time.Now()
		time.Sleep(time.Hour)
		log.resume()
		if record, ok := log.last("member stopped"); !ok || record.Time.After(stopped) {
			t.Errorf("the last line: %v, written %v", record, ok)
		}
		if _, ok := log.last("dropped log lines because the log was blocked, too slow or closed"); !ok {
			t.Error("the log does not report the dropped lines")
		}
	})
}

// slowLog takes 5 ms for a line, and counts the lines of the service.
type slowLog struct{ lines atomic.Int64 }

func (l *slowLog) Write(p []byte) (int, error) {
	if time.Sleep(5 * time.Millisecond); strings.Contains(string(p), "from the service") {
		l.lines.Add(1)
	}
	return len(p), nil
}

func TestStopWaitsForASlowLoggerWithinItsDeadline(t *testing.T) {
	for timeout, complete := range map[time.Duration]bool{0: true, 10 * time.Second: true, time.Second: false} {
		log := new(slowLog)
		tune := func(cfg *cluster.Config) {
			// Virtual time would stand still while a goroutine waits for the logger's mutex.
			cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: log, Mutex: hclog.NoopLocker{}})
		}
		testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
			node := v.Node(v.Leader())
			for range 1000 {
				node.Logger().Info("from the service")
			}
			if timeout == 0 {
				node.Close()
			} else {
				ctx := testcluster.Within(t, timeout)
				if node.Shutdown(ctx); ctx.Err() != nil {
					t.Errorf("Shutdown took more than %v", timeout)
				}
			}
			if got := log.lines.Load(); (got == 1000) != complete {
				t.Errorf("with the timeout %v, %d of 1000 lines are written", timeout, got)
			}
		})
	}
}

type credentials struct{ password string }

func (c *credentials) String() string { return c.password }

func TestServiceCanRedactItsOwnLinesByType(t *testing.T) {
	var redacted atomic.Bool
	redact := func(_ []string, a slog.Attr) slog.Attr {
		if _, secret := a.Value.Any().(*credentials); secret {
			redacted.Store(true)
			return slog.Attr{}
		}
		return a
	}
	tune := func(cfg *cluster.Config) {
		cfg.Logger = cluster.Slog(slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{ReplaceAttr: redact})))
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Node(v.Leader()).Logger().Warn("login", "as", &credentials{"secret"})
		if !redacted.Load() {
			t.Error("ReplaceAttr has not seen the type of the value")
		}
	})
}

func TestBadSettingDoesNotWaitForTheDefaultLogger(t *testing.T) {
	defer log.SetFlags(log.Flags()) // slog.SetDefault also redirects package log
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.Logger = nil }, func(t *testing.T, v *testcluster.Virtual) {
		node, log := v.Node(v.Leader()), newBlockingLog()
		log.blocked.Store(true)
		slog.SetDefault(slog.New(log))
		scenarios.StoreSetting(t, node, `"no duration"`)
		got, err := cluster.NewSetting(node, tree.Path{"setting"}, time.Hour).Get()
		if got != time.Hour || err == nil {
			t.Errorf("got %v", got)
		}
		log.resume()
		if _, ok := log.last("setting has a bad value; keeping the last good one"); !ok {
			t.Error("the report is lost")
		}
	})
}
