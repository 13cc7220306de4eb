package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// TestBitFlipInIdentityDoesNotDiscardTheLog guards against a bit flip in the key
// "formed", which would make the member look unbootstrapped and delete its log.
func TestBitFlipInIdentityDoesNotDiscardTheLog(t *testing.T) {
	cfg := Config{ID: "a", Cluster: "c", Dir: t.TempDir(), Peers: []Peer{{ID: "a", Address: "x:1"}, {ID: "b", Address: "x:2"}}}
	bootstrapped := newIdentity(cfg)
	if err := bootstrapped.markBootstrapped(cfg.Dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, logFile), []byte("a log"), 0o600); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(cfg.Dir, identityFile)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(content) {
		flipped := bytes.Clone(content)
		flipped[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, flipped, 0o600); err != nil {
			t.Fatal(err)
		}
		if claimed, err := claimDataDir(cfg); err == nil && !reflect.DeepEqual(claimed, bootstrapped) {
			t.Errorf("with bit %d flipped the folder is that of %+v, in\n%s", bit, claimed, flipped)
		}
	}
}
