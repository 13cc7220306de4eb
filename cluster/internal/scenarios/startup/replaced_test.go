package startup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
)

// replacements are the ways in which a cluster is replaced by another that has its data.
var replacements = []string{"recover", "restore", "restore-from"}

// replaceable is a cluster of "a" and "b" that can be lost, and replaced by a cluster of "a" alone.
type replaceable struct {
	*testcluster.Virtual
	dir     string
	archive *backup.Archive
	// restoreFrom is the setting of the current cluster.
	restoreFrom *backup.Archive
}

func withReplaceable(t *testing.T, level protocol.Level, trace func(cluster.WriteTrace), test func(t *testing.T, r *replaceable)) {
	r := &replaceable{dir: t.TempDir(), archive: &backup.Archive{Store: backup.Dir(t.TempDir())}}
	testcluster.Run(t, 0, func(cfg *cluster.Config) {
		cfg.Tune, cfg.Dir, cfg.MirrorToken = nil, filepath.Join(r.dir, cfg.ID), scenarios.MirrorToken
		cfg.Backups = cluster.BackupConfig{To: r.archive, RestoreFrom: r.restoreFrom, Every: time.Second}
		cfg.Trace = func(_ context.Context, write cluster.WriteTrace) { trace(write) }
	}, func(t *testing.T, v *testcluster.Virtual) {
		r.Virtual, v.Releases = v, map[string]protocol.Level{"a": level}
		v.Peers = []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}}
		v.Start("b")
		r.ready()
		test(t, r)
	})
}

// ready starts "a", and waits until it has reached its feature level.
func (r *replaceable) ready() *cluster.Node {
	r.T.Helper()
	node, ctx := r.Start("a"), testcluster.Within(r.T, time.Minute)
	if err := errors.Join(node.WaitReady(ctx), scenarios.Inside(node).AwaitLevel(ctx, r.Releases["a"])); err != nil {
		r.T.Fatal(err)
	}
	return node
}

// replace loses the cluster, and returns the member of its replacement.
func (r *replaceable) replace(how string) *cluster.Node {
	r.T.Helper()
	must := func(err error) {
		r.T.Helper()
		if err != nil {
			r.T.Fatal(err)
		}
	}
	ctx, saved := testcluster.Within(r.T, time.Hour), new(bytes.Buffer)
	time.Sleep(2 * time.Second) // for an automatic backup
	_, err := r.Nodes["a"].Backup(ctx, saved)
	must(err)
	r.StopAll()
	survivor := r.ConfigOf("a")
	r.Peers = r.Peers[:1]
	switch how {
	case "recover":
		r.Releases["a"] = protocol.KnownLevel
		_, err := cluster.Recover(ctx, survivor, false)
		must(err)
		return r.ready()
	case "restore-from":
		r.restoreFrom = r.archive
	}
	must(os.RemoveAll(filepath.Join(r.dir, "a")))
	node := r.ready()
	if how == "restore" {
		b, err := node.ReadBackup(saved)
		must(err)
		_, err = node.Restore(ctx, b, nil)
		must(err)
	}
	return node
}

// wantResponse sends "METHOD URL BODY" with an idempotency key, and checks the status and a part of the body.
func wantResponse(t *testing.T, node *cluster.Node, key, request string, status int, text string) {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	r, response := httptest.NewRequest(parts[0], parts[1], strings.NewReader(parts[2])), httptest.NewRecorder()
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, r)
	if response.Code != status || !strings.Contains(response.Body.String(), text) {
		t.Errorf("%s on %s: got %d %s, want %d with %s", request, node.Status().ID, response.Code, response.Body, status, text)
	}
}

// keyedAdd returns a request that adds 1 to the item n.
func keyedAdd(query string, args ...any) string {
	return "POST /v1/transaction?" + fmt.Sprintf(query, args...) + ` {"then": [{"add": "n", "value": 1}]}`
}

func TestRepeatedWriteIsNotAppliedAgainByAReplacedCluster(t *testing.T) {
	tier.Long(t)
	for _, how := range replacements {
		for _, level := range []protocol.Level{protocol.KnownLevel, protocol.MinLevel}[:tier.Pick(1, 2)] {
			t.Run(fmt.Sprint(how, " at level ", level), func(t *testing.T) {
				withReplaceable(t, level, func(cluster.WriteTrace) {}, func(t *testing.T, r *replaceable) {
					requests := []string{
						keyedAdd("%%s"),
						"PUT /v1/state/doc?%s 1",
						"POST /v1/history/revert?path=doc&rev=1&%s",
						`POST /v1/lock/acquire?%s {"path": "lock", "ttl": "1s"}`,
						`PATCH /v1/members/a?%s {"leader": true}`,
					}
					for i, request := range requests {
						wantResponse(t, r.Nodes["a"], fmt.Sprint(i), fmt.Sprintf(request, ""), 200, "")
					}
					member := r.replace(how)
					mirror, err := cluster.Open(t.Context(), cluster.Config{
						Mirror: true, ID: "m", Join: []string{"a:7000"}, MirrorToken: scenarios.MirrorToken, Network: r.Net.Host("m"),
					})
					if err != nil {
						t.Fatal(err)
					}
					defer mirror.Close()
					for sum, node := range []*cluster.Node{member, mirror} {
						revision := node.Tree().Revision()
						for i, request := range requests {
							wantResponse(t, node, fmt.Sprint(i), fmt.Sprintf(request, fmt.Sprint("retry-since=", i)), 504, `"outcome_unknown"`)
						}
						wantResponse(t, node, "", `POST /v1/outcome {"write": "0-0"}`, 504, `"outcome_unknown"`)
						// A first attempt works, and so does a repetition of one that never arrived.
						first, lost := fmt.Sprintf("[%d]", 2*sum+2), fmt.Sprintf("[%d]", 2*sum+3)
						wantResponse(t, node, "lost"+lost, keyedAdd("retry-since=%d", revision), 200, first)
						wantResponse(t, node, "new"+lost, keyedAdd(""), 200, lost)
						wantResponse(t, node, "new"+lost, keyedAdd("retry-since=0"), 200, lost)
						time.Sleep(time.Second)
					}
				})
			})
		}
	}
}

func TestRepeatedWriteIsNotAppliedByAClusterThatAwaitsItsRestore(t *testing.T) {
	tier.Long(t)
	for _, level := range []protocol.Level{protocol.MinLevel, protocol.KnownLevel} {
		withReplaceable(t, level, func(cluster.WriteTrace) {}, func(t *testing.T, r *replaceable) {
			for _, since := range []uint64{1, 1 << 60, 1<<64 - 1} {
				wantResponse(t, r.Nodes["a"], "k", keyedAdd("retry-since=%d", since), 504, `"outcome_unknown"`)
			}
			wantResponse(t, r.Nodes["a"], "k", keyedAdd("retry-since=0"), 200, "[1]")
		})
	}
}

func TestReplacedClusterDoesNotResolveAWriteOfTheLostOne(t *testing.T) {
	tier.Long(t)
	for _, how := range replacements {
		t.Run(how, func(t *testing.T) {
			written := make(chan cluster.WriteID, 100)
			withReplaceable(t, protocol.KnownLevel, func(write cluster.WriteTrace) { written <- write.ID }, func(t *testing.T, r *replaceable) {
				var lost []cluster.WriteID
				r.Set("a", 0)
				id := <-written
				// The replacement's log may be a few entries longer or shorter when it opens a session.
				for index := range uint64(10) {
					lost = append(lost, cluster.WriteID{Session: id.Session + (index-5)*1024, Sequence: id.Sequence})
				}
				node := r.replace(how)
				r.Set("a", 1)
				for _, id := range lost {
					if result, err := node.Outcome(testcluster.Within(t, time.Minute), id); !errors.Is(err, cluster.ErrOutcomeUnknown) {
						t.Errorf("write %v: got revision %d and the error %v, want ErrOutcomeUnknown", id, result.Revision, err)
					}
				}
			})
		})
	}
}
