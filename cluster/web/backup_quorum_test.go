package web_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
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
		expect(t, 503, ask(t, cut, "GET /v1/backup"))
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
