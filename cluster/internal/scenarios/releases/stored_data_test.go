package releases

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// Each directory in cluster/testdata/releases holds data that one release has written: a data
// directory for each log store, a backup, and a description of their content. Releases with
// a journal and a history also have the directory as a crash leaves it, and a list of its past
// revisions. The files are never written again. To add those of a new release, run
//
//	go test ./cluster/internal/scenarios/releases -run TestDataOfEachReleaseOpens -release COMMIT
var newRelease = flag.String("release", "", "store data written by this build in cluster/testdata/releases/`name`")

const testdata = "../../../testdata"

// firstRelease had neither a journal nor a history.
const firstRelease = "98feba3"

var logStores = map[string]*cluster.Storage{"bolt": nil, "wal": wal.Storage}

func TestDataOfEachReleaseOpens(t *testing.T) {
	tier.Long(t)
	if *newRelease != "" {
		for name, storage := range logStores {
			writeFixture(t, storage, filepath.Join(testdata, "releases", *newRelease, name))
		}
	}
	releases, err := os.ReadDir(testdata + "/releases")
	if err != nil || len(releases) == 0 {
		t.Fatalf("%d releases, %v", len(releases), err)
	}
	for _, release := range releases {
		for name, storage := range logStores {
			fixture := filepath.Join(testdata, "releases", release.Name(), name)
			want := string(scenarios.MustReadFile(t, fixture+".txt"))
			archives := []string{".zip", "-crashed.zip"}
			if release.Name() == firstRelease {
				archives = archives[:1]
			}
			for _, archive := range archives {
				t.Run(release.Name()+"/"+name+archive, func(t *testing.T) {
					node := openDataDir(t, storage, testcluster.Unzip(t, fixture+archive))
					if got := describeTree(node.Tree()) + describeRules(node); got != want {
						t.Errorf("the content is\n%s\nwant\n%s", got, want)
					}
					if status := node.Status(); status.SnapshotIndex == 0 || node.Settings().Watches != 1234 {
						t.Errorf("the snapshot or the settings are missing: %+v, %+v", status, node.Settings())
					}
					if release.Name() != firstRelease {
						if got, want := describeHistory(t, node), string(scenarios.MustReadFile(t, fixture+"-history.txt")); got != want {
							t.Errorf("the history is\n%s\nwant\n%s", got, want)
						}
					}
					checkLifetimes(t, node)
				})
			}
			t.Run(release.Name()+"/"+name+"/backup", func(t *testing.T) {
				checkBackup(t, scenarios.MustReadFile(t, fixture+".gstate"), want)
			})
		}
	}
}

func checkBackup(t *testing.T, file []byte, want string) {
	backup, err := cluster.ReadBackup(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		if _, err := node.Restore(testcluster.Within(t, time.Minute), backup, nil); err != nil {
			t.Fatal(err)
		}
		if got := describeTree(backup.Tree) + describeRules(node); got != want {
			t.Errorf("the content is\n%s\nwant\n%s", got, want)
		}
		if got := node.Tree().Root().Value(); !got.Equal(backup.Tree.Root().Value()) {
			t.Errorf("the restored state is %v", got)
		}
		checkLifetimes(t, node)
	})
}

// checkLifetimes verifies that the keep-while and on-leave rules of a fixture still work.
func checkLifetimes(t *testing.T, node *cluster.Node) {
	for _, part := range []string{"snapshot", "log"} {
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{part, "owner"}))
		_, dependent := node.Tree().Get(tree.Path{part, "dependent"})
		_, left := node.Tree().Get(tree.Path{part, "left"})
		if dependent || !left {
			t.Errorf("%s: dependent exists: %v; on-leave has run: %v", part, dependent, left)
		}
	}
}

// TestDataDirectoriesOfFormatVersion1Open covers directories from before feature level 2.
func TestDataDirectoriesOfFormatVersion1Open(t *testing.T) {
	for name, storage := range logStores {
		t.Run(name, func(t *testing.T) {
			node := openDataDir(t, storage, testcluster.Unzip(t, testdata+"/folders/"+name+"-1.zip"))
			const want = `{"log":2,"snapshot":1}`
			if got, s := node.Tree().Root().Value().String(), node.Status(); got != want || s.SnapshotIndex == 0 || s.Term < 3 {
				t.Errorf("%s has %s, want %s, a snapshot and a new term: %+v", name, got, want, s)
			}
		})
	}
}

// fixtureWrites uses every kind of value and nearly every operation, below one key.
func fixtureWrites(part string) [][]cluster.Op {
	at := func(keys ...string) tree.Path { return append(tree.Path{part}, keys...) }
	return [][]cluster.Op{
		{cluster.Insert(at("values"), map[string]any{
			"null": nil, "bool": true, "int": int64(-1 << 62), "float": 0.5, "text": "Grüße\n", "bytes": []byte{0, 255},
			"array": []any{1, "two", []any{}}, "object": map[string]any{"a.b": 1, "": 2}, "gone": 1,
		})},
		{cluster.Update(at("values"), map[string]any{"bool": false}).If(cluster.Equals(at("values", "bool"), true))},
		{cluster.Remove(at("values", "gone")), cluster.Delete(at("none")), cluster.Replace(at("values", "float"), 2.5)},
		{cluster.Set(at("link"), tree.LinkValue(at("values")))},
		{cluster.Add(at("n"), 7), cluster.Min(at("n"), 5), cluster.Max(at("n"), 6)},
		{cluster.Append(at("list"), "x"), cluster.Create(at("queue"), "job")},
		{cluster.Union(at("set"), 1, 2, 3, 4)},
		{cluster.Union(at("set"), 4, 5), cluster.Difference(at("set"), 2)},
		{cluster.Set(at("leaf"), "text")},
		{cluster.Put(at("leaf"), map[string]any{"below": 1})},
		{cluster.RemoveAt(at("values", "array"), 0)},
		{cluster.Set(at("group", "only"), 1), cluster.DeleteWhenEmpty(at("group"))},
		{cluster.Set(at("cursor"), 1), cluster.HoldHistory(at("cursor"))},
		{cluster.Set(at("leased"), 1), cluster.Expire(cluster.Written, 24*time.Hour)},
		{cluster.Set(at("owner"), 1), cluster.Set(at("dependent"), 2), cluster.KeepWhile(at("dependent"), at("owner")),
			cluster.OnLeave(at("dependent"), cluster.Set(at("left"), true))},
		{cluster.SetQuota(at(), cluster.Quota{Items: 1000, Bytes: 100_000, Children: 100})},
	}
}

// writeFixture makes the same writes before and after a snapshot, so that both the
// snapshot and the log tail hold all of them.
func writeFixture(t *testing.T, storage *cluster.Storage, fixture string) {
	dir, ctx := t.TempDir(), testcluster.Within(t, time.Minute)
	node := openDataDir(t, storage, dir)
	scenarios.MustApply(t, node, cluster.SetSettings(cluster.Settings{Watches: 1234}))
	for _, ops := range fixtureWrites("snapshot") {
		scenarios.MustApply(t, node, ops...)
	}
	snapshotErr := scenarios.Inside(node).TakeSnapshot()
	for _, ops := range fixtureWrites("log") {
		scenarios.MustApply(t, node, ops...)
	}
	var backup bytes.Buffer
	_, backupErr := node.Backup(ctx, &backup)
	description := describeTree(node.Tree()) + describeRules(node)
	history := describeHistory(t, node)
	err := errors.Join(snapshotErr, backupErr, os.MkdirAll(filepath.Dir(fixture), 0o755),
		writeZip(fixture+"-crashed.zip", dir), node.Close(), writeZip(fixture+".zip", dir),
		os.WriteFile(fixture+"-history.txt", []byte(history), 0o644),
		os.WriteFile(fixture+".gstate", backup.Bytes(), 0o644),
		os.WriteFile(fixture+".txt", []byte(description), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

func writeZip(file, dir string) error {
	var zipped bytes.Buffer
	archive := zip.NewWriter(&zipped)
	return errors.Join(archive.AddFS(os.DirFS(dir)), archive.Close(), os.WriteFile(file, zipped.Bytes(), 0o644))
}

// describeHistory lists the digest of every past revision, which covers the metadata of the items.
func describeHistory(t *testing.T, node *cluster.Node) string {
	var text strings.Builder
	for revision := range node.Tree().Revision() {
		past, err := node.TreeAt(testcluster.Within(t, time.Minute), revision)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&text, "revision %d, digest %v\n", revision, past.Digest())
	}
	return text.String()
}

// describeTree lists the content of a tree and the revisions of each item.
func describeTree(state *tree.Tree) string {
	var text strings.Builder
	fmt.Fprintf(&text, "revision %d, digest %v\n%v\n", state.Revision(), state.Digest(), state.Root().Value())
	var describe func(at tree.Path, item tree.Item)
	describe = func(at tree.Path, item tree.Item) {
		fmt.Fprintf(&text, "%v: created %d, modified %d\n", at, item.Created(), item.Modified())
		for key, child := range item.Children() {
			describe(at.Child(key), child)
		}
	}
	describe(nil, state.Root())
	return text.String()
}

// describeRules lists the quotas and leases of a fixture.
func describeRules(node *cluster.Node) string {
	var text strings.Builder
	for _, use := range node.Quotas() {
		fmt.Fprintf(&text, "quota %v: %d items, %d bytes, %d children\n", use.Path, use.Quota.Items, use.Quota.Bytes, use.Quota.Children)
	}
	for _, part := range []string{"snapshot", "log"} {
		left, _ := node.Lease(tree.Path{part, "leased"})
		fmt.Fprintf(&text, "lease in %s: %v\n", part, left.Round(time.Hour))
	}
	return text.String()
}

func openDataDir(t *testing.T, storage *cluster.Storage, dir string) *cluster.Node {
	t.Helper()
	scenarios.SkipIfUnsupported(t, storage)
	const century = 100 * 365 * 24 * time.Hour // the history of a fixture must not expire
	return scenarios.OpenReal(t, 1, func(cfg *cluster.Config) { cfg.Dir, cfg.Storage, cfg.HistoryAge = dir, storage, century })[0]
}
