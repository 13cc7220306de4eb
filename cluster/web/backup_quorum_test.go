package web_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestBackupOfAMemberThatIsCutOffMustBeAskedForAsLocal(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		cut := c.Node("c")
		apply(t, cut, cluster.Put(tree.Path{"n"}, 1))
		c.Partition("c")
		apply(t, c.Node("a"), cluster.Put(tree.Path{"n"}, 2))
		var file bytes.Buffer
		_, err := cut.Backup(t.Context(), &file)
		if !errors.Is(err, cluster.ErrNoLeader) || !strings.Contains(err.Error(), "BackupLocal") || file.Len() > 0 {
			t.Errorf("Backup wrote %d bytes: %v", file.Len(), err)
		}
		refusal := expect(t, 503, ask(t, cut, "GET /v1/backup"))
		if !strings.Contains(refusal, "read=local") {
			t.Errorf("the error does not name the way out: %s", refusal)
		}
		expect(t, 503, ask(t, cut, "GET /v1/backup?revision=1"))
		expect(t, 200, ask(t, cut, "GET /v1/backup?read=local"))
		local, err := cut.BackupLocal(t.Context(), io.Discard)
		if err != nil || local.Tree.Revision() != 1 {
			t.Errorf("BackupLocal: %v", err)
		}
		c.Heal()
		whole, err := cut.Backup(t.Context(), io.Discard)
		if err != nil || whole.Tree.Revision() != 2 {
			t.Errorf("Backup after the partition: %v", err)
		}
	})
}

func TestCompressedBackupIsRead(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		var file bytes.Buffer
		compressor := gzip.NewWriter(&file)
		saved, err := node.Backup(t.Context(), compressor)
		err = errors.Join(err, compressor.Close())
		if err != nil {
			t.Fatal(err)
		}
		for _, header := range [][]string{nil, {"Content-Encoding", "gzip"}} {
			apply(t, node, cluster.Put(tree.Path{"later"}, 1))
			expect(t, 200, ask(t, node, "POST /v1/restore "+file.String(), header...))
			if !node.Tree().Root().Value().Equal(saved.Tree.Root().Value()) {
				t.Errorf("restored %v", node.Tree().Root().Value())
			}
		}
		for n := range file.Len() {
			_, err = cluster.ReadBackup(bytes.NewReader(file.Bytes()[:n]))
			if !errors.Is(err, cluster.ErrCorrupt) {
				t.Fatalf("the first %d of %d bytes: %v", n, file.Len(), err)
			}
			expect(t, 400, ask(t, node, "POST /v1/restore "+file.String()[:n]))
		}
	})
}

func TestNewClusterRestoresFromACompressedFile(t *testing.T) {
	// The text shrinks far more than a backup grows in memory.
	edit := tree.New().Edit()
	err := edit.Set(tree.Path{"text"}, tree.StringValue(strings.Repeat("x", 1<<19)))
	saved := cluster.Backup{Cluster: "gstate", Tree: edit.Tree()}
	var file bytes.Buffer
	compressor := gzip.NewWriter(&file)
	_, writeErr := saved.WriteTo(compressor)
	dir := t.TempDir()
	err = errors.Join(err, writeErr, compressor.Close(), os.WriteFile(filepath.Join(dir, "monday.gz"), file.Bytes(), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	node, err := cluster.Open(t.Context(), cluster.Config{Dev: true, Backups: cluster.BackupConfig{RestoreFrom: &backup.Archive{Store: backup.Dir(dir), Name: "monday.gz"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	restored, err := node.Read(t.Context())
	if err != nil || !restored.Root().Value().Equal(saved.Tree.Root().Value()) {
		t.Errorf("the backup was not restored: %v", err)
	}
}

// An HTTP/1.0 body without a length ends with its connection, so a proxy takes a crash for its end.
func TestBackupHasALengthOverHTTP10(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		applyAll(t, node, cluster.Put(tree.Path{"text"}, strings.Repeat("x", 1<<18)), cluster.Expire(tree.Path{"text"}, time.Hour))
		for _, minor := range []int{0, 1} {
			request, response := httptest.NewRequest("GET", "http://localhost/v1/backup", nil), httptest.NewRecorder()
			request.ProtoMinor = minor
			web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, request)
			want := []string{strconv.Itoa(response.Body.Len()), ""}[minor]
			got := response.Result().Header.Get("Content-Length")
			_, err := cluster.ReadBackup(response.Body)
			if got != want || err != nil {
				t.Errorf("HTTP/1.%d: the length is %q, want %q: %v", minor, got, want, err)
			}
		}
	})
}
