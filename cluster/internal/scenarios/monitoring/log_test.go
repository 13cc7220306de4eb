package monitoring

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// schemaChecker receives the lines of a JSON handler. It fails the test if a line repeats a key, or if
// a key is not a scalar of the same type in all lines.
type schemaChecker struct {
	t        *testing.T
	mu       sync.Mutex
	types    map[string]string
	messages map[string]bool
}

func newSchemaChecker(t *testing.T) (*schemaChecker, hclog.Logger) {
	c := &schemaChecker{t: t, types: map[string]string{}, messages: map[string]bool{}}
	return c, cluster.Slog(slog.New(slog.NewJSONHandler(c, &slog.HandlerOptions{Level: slog.LevelDebug - 4})))
}

func (c *schemaChecker) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	decoder, seen := json.NewDecoder(bytes.NewReader(line)), map[string]bool{slog.SourceKey: true}
	for _, _ = decoder.Token(); decoder.More(); {
		token, _ := decoder.Token()
		var value any
		if err := decoder.Decode(&value); err != nil {
			c.t.Errorf("%v in %s", err, line)
			break
		}
		key, kind := fmt.Sprint(token), fmt.Sprintf("%T", value)
		if first, known := c.types[key]; seen[key] || known && first != kind || !strings.Contains("string float64 bool", kind) {
			c.t.Errorf("key %q is repeated, or is a %s (first: %s), in %s", key, kind, first, line)
		}
		if seen[key], c.types[key] = true, kind; key == slog.MessageKey {
			c.messages[fmt.Sprint(value)] = true
		}
	}
	return len(line), nil
}

func TestLogAttributesHaveOneTypeAndNoReservedKey(t *testing.T) {
	lines, logger := newSchemaChecker(t)
	tune := func(cfg *cluster.Config) {
		cfg.Logger, cfg.SnapshotEntries, cfg.TrailingLogs = logger, 8, 2
		if cfg.ID == "d" {
			cfg.Peers, cfg.Join, cfg.Advertise = nil, []string{"a:7000", "b:7000"}, "d:7000"
		}
		cfg.JoinToken = "for members"
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		first := v.Leader()
		v.Net.Isolate(first)
		time.Sleep(10 * time.Second)
		v.Net.HealAll()
		time.Sleep(10 * time.Second)
		v.Behind(v.Follower(), func(leader *cluster.Node) {
			for i := range 30 {
				scenarios.StoreSetting(t, leader, fmt.Sprint(i))
				time.Sleep(time.Second)
			}
		})
		cluster.NewSetting(v.Node("a"), tree.Path{"setting"}, "").Get()
		v.Start("d")
		time.Sleep(20 * time.Second)
		v.LeadBy("a")
		v.Stop("d")
		if err := v.Node("a").RemoveMember(t.Context(), "d"); err != nil {
			t.Fatal(err)
		}
		v.Stop("b")
		v.Start("b")
		v.Converged()
	})
	for _, message := range []string{
		"feature level raised", "new leader", "failed to contact", "snapshot taken", "compacting logs",
		"Installed remote snapshot", "updating configuration", "setting has a bad value; keeping the last good one",
	} {
		if !lines.messages[message] {
			t.Errorf("no line says %q", message)
		}
	}
}

func TestSlogConvertsKeysAndValues(t *testing.T) {
	var out bytes.Buffer
	cluster.Slog(slog.New(slog.NewJSONHandler(&out, nil))).With("source", 1).Warn("m", "time", time.Second, "level", 4, "msg", "x", "part", "y",
		"from", uint64(3), "from", raft.ServerID("a"), "peer", raft.Server{ID: "b", Address: "b:1"}, "servers", hclog.Fmt("%d/%d", 1, 2),
		"version", raft.SnapshotVersion(1), "stored", []byte{1, 255}, "error", nil)
	const want = `"level":"WARN","msg":"m","attr_source":1,"attr_time":1000000000,"attr_level":4,"attr_msg":"x","attr_part":"y",` +
		`"from_index":3,"from":"a","peer":"{Voter b b:1}","servers":"1/2","version":1,"stored":"01ff","error":"<nil>"}` + "\n"
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %swant %s", out.String(), want)
	}
}

func TestLoggerOfANodeWritesToTheConfiguredLogger(t *testing.T) {
	var out bytes.Buffer
	var configured hclog.Logger
	tune := func(cfg *cluster.Config) { cfg.Logger = configured }
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		if v.Node("a").Logger() != slog.Default() {
			t.Error("a node without a logger does not use the default one")
		}
		v.Stop("a")
		configured = hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})
		logger := v.Start("a").Logger()
		v.Stop("a")
		out.Reset()
		logger.With("a", 1).WithGroup("g").With("b", 2).Warn("first", slog.Group("h", "c", 3))
		logger.Log(t.Context(), slog.LevelInfo-1, "hidden")
		logger.Log(t.Context(), slog.LevelError+8, "second")
		if want := "[WARN]  gstate: first: a=1 g.b=2 g.h.c=3\n[ERROR] gstate: second\n"; out.String() != want {
			t.Errorf("got\n%swant\n%s", out.String(), want)
		}
	})
}
