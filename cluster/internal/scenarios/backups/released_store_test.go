package backups

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/backup/agekeys"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// Each directory in recordedStores holds what the automatic backups of one release have written,
// without and with encryption. A zip file has the store, the data directory of the cluster that wrote
// it, the store's listing, and the age identity, which protects nothing else. The files are never
// written again. To add those of a new release, run
//
//	go test ./cluster/internal/scenarios/backups -run TestStoreOfEachRelease -release COMMIT
var newRelease = flag.String("release", "", "store backups written by this build in cluster/backup/testdata/releases/`name`")

const recordedStores = "../../../backup/testdata/releases"

// recordedWrites is the last revision in a recorded store. Each revision has a backup, in which x is the revision.
const recordedWrites = 3

var leased = tree.Path{"leased"}

func TestStoreOfEachRelease(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	if *newRelease != "" {
		for _, kind := range []string{"plain", "age"} {
			synctest.Test(t, func(t *testing.T) {
				recordStore(t, filepath.Join(recordedStores, *newRelease, kind+".zip"), kind == "age")
			})
		}
	}
	files := must(filepath.Glob(recordedStores + "/*/*.zip"))
	if len(files) == 0 {
		t.Fatal("no store is recorded")
	}
	for _, file := range files {
		for name, test := range map[string]func(*testing.T, recordedStore){
			"is listed and read": testListing, "is restored and continued": testRestoreAndContinue, "is continued after an upgrade": testUpgradeAndContinue,
		} {
			t.Run(strings.TrimPrefix(filepath.ToSlash(file), recordedStores+"/")+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { test(t, unpackStore(t, file)) })
			})
		}
	}
}

func testListing(t *testing.T, s recordedStore) {
	if got, want := s.listing(t), string(must(os.ReadFile(s.path("listing.txt")))); got != want {
		t.Errorf("the listing is\n%s\nwant\n%s", got, want)
	}
	for _, e := range must(s.archive.List(t.Context())) {
		check(t, s.archive.Check(t.Context(), e))
		one := *s.archive
		one.Name = e.Name
		wantNewest(t, &one, int(e.Revision))
	}
}

func testRestoreAndContinue(t *testing.T, s recordedStore) {
	before := must(s.archive.List(t.Context()))
	s.archive.Recent, s.archive.Daily = 1, -1
	c := bootstrap(t, cluster.BackupConfig{To: s.archive, RestoreFrom: s.archive, Every: time.Minute})
	wantRestored(t, c.nodes, recordedWrites, before[0].Revision)
	if left, _ := c.nodes[0].Lease(leased); left.Round(time.Hour) != 24*time.Hour {
		t.Errorf("the restored lease has %v left", left)
	}
	after := addBackup(t, s, c.nodes[0])
	if len(after) != 1+len(before) || after[0].Cluster != before[0].Cluster || after[0].Source == before[0].Source {
		t.Errorf("want one backup of the new cluster and all of the lost one, got\n%s", s.listing(t))
	}
}

func testUpgradeAndContinue(t *testing.T, s recordedStore) {
	before := must(s.archive.List(t.Context()))
	s.archive.Recent, s.archive.Daily = 1, -1
	if after := addBackup(t, s, s.openNode(t)); len(after) != 1 || after[0].Source != before[0].Source {
		t.Errorf("want the cluster to recognize and prune its own backups, got\n%s", s.listing(t))
	}
}

// addBackup writes through node, verifies that the store's newest backup has the write, and lists the store.
func addBackup(t *testing.T, s recordedStore, node *cluster.Node) []backup.Entry {
	set(t, node, x, recordedWrites+1)
	time.Sleep(tier.Pick(70*time.Second, 3*time.Minute))
	if problem := node.Status().Backup.Problem; problem != "" {
		t.Error(problem)
	}
	wantNewest(t, s.archive, recordedWrites+1)
	return must(s.archive.List(t.Context()))
}

// wantNewest verifies the value of x in the backup that archive loads.
func wantNewest(t *testing.T, archive *backup.Archive, value int) {
	t.Helper()
	var b cluster.Backup
	name, skipped, err := archive.Load(t.Context(), func(r io.Reader, _ int64) (err error) {
		b, err = cluster.ReadBackup(r)
		return err
	})
	check(t, errors.Join(append(skipped, err)...))
	if item, _ := b.Tree.Get(x); !item.Value().Equal(must(tree.ValueOf(value))) {
		t.Errorf("%s has x = %v, want %d", name, item.Value(), value)
	}
	if encrypted := archive.Cipher != nil; strings.HasSuffix(name, ".age") != encrypted {
		t.Errorf("the name is %s, but encryption is %v", name, encrypted)
	}
}

// recordedStore is a directory with the content of one zip file.
type recordedStore struct {
	dir     string
	archive *backup.Archive
}

func (s recordedStore) path(name string) string { return filepath.Join(s.dir, name) }

func storeIn(t *testing.T, dir string) recordedStore {
	s := recordedStore{dir: dir}
	s.archive = &backup.Archive{Store: backup.Dir(s.path("store"))}
	if key, err := os.ReadFile(s.path("identity.txt")); !errors.Is(err, os.ErrNotExist) {
		check(t, err)
		recipient := must(age.ParseX25519Identity(string(key))).Recipient().String()
		s.archive.Cipher = must(agekeys.Load([]string{recipient}, s.path("identity.txt")))
	}
	return s
}

// unpackStore also advances the virtual clock to a day after the newest backup.
func unpackStore(t *testing.T, file string) recordedStore {
	packed, dir := must(zip.OpenReader(file)), t.TempDir()
	check(t, errors.Join(os.CopyFS(dir, packed), packed.Close()))
	s := storeIn(t, dir)
	entries := must(s.archive.List(t.Context()))
	if len(entries) < recordedWrites {
		t.Fatalf("the store lists\n%s", s.listing(t))
	}
	time.Sleep(time.Until(entries[0].Time.Add(24 * time.Hour)))
	return s
}

// openNode starts the single member that backs up to the store.
func (s recordedStore) openNode(t *testing.T) *cluster.Node {
	node := must(cluster.Open(t.Context(), cluster.Config{
		ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:1"}}, Network: memnet.New().Host("a"), Dir: s.path("data"),
		Backups: cluster.BackupConfig{To: s.archive, Every: time.Minute},
	}))
	t.Cleanup(func() { node.Close() })
	check(t, node.WaitReady(t.Context()))
	return node
}

func (s recordedStore) listing(t *testing.T) string {
	var text strings.Builder
	for _, e := range must(s.archive.List(t.Context())) {
		fmt.Fprintf(&text, "%s: %d bytes, time %d, revision %d, %d items, cluster %x, source %x, settings %x, verified %v\n",
			e.Name, e.Size, e.Time.UnixMilli(), e.Revision, e.Items, e.Cluster, e.Source, e.Settings, e.Verified)
	}
	return text.String()
}

func recordStore(t *testing.T, file string, encrypted bool) {
	time.Sleep(time.Until(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC))) // a restore distrusts the year 2000
	dir := t.TempDir()
	check(t, os.Mkdir(filepath.Join(dir, "store"), 0o755))
	if encrypted {
		//lint:ignore SA1019 Existing backups are encrypted with X25519 keys.
		check(t, os.WriteFile(filepath.Join(dir, "identity.txt"), []byte(must(age.GenerateX25519Identity()).String()), 0o600))
	}
	s := storeIn(t, dir)
	node := s.openNode(t)
	time.Sleep(10 * time.Second) // for the feature level and the identity
	must(node.Apply(t.Context(), cluster.Set(x, 1), cluster.Set(leased, true), cluster.Expire(leased, 24*time.Hour)))
	for i := 1; i < recordedWrites; i++ {
		time.Sleep(90 * time.Second)
		set(t, node, x, i+1)
	}
	time.Sleep(90 * time.Second)
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	check(t, errors.Join(node.Close(), os.WriteFile(s.path("listing.txt"), []byte(s.listing(t)), 0o644),
		w.AddFS(os.DirFS(dir)), w.Close(), os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, packed.Bytes(), 0o644)))
}
