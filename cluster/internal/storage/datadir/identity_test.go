package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// TestBitFlipInIdentityDoesNotDiscardTheLog guards against a bit flip in the key
// "formed", which would make the member look unbootstrapped and delete its log.
func TestBitFlipInIdentityDoesNotDiscardTheLog(t *testing.T) {
	tier.Long(t)
	dir, want := t.TempDir(), NewIdentity("a", "c", []string{"a", "b"})
	bootstrapped := want
	bootstrapped.Bootstrapped = true
	if err := bootstrapped.write(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, BoltFile), []byte("a log"), 0o600); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, identityFile)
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
		if claimed, err := Claim(dir, BoltFile, want); err == nil && !reflect.DeepEqual(claimed, bootstrapped) {
			t.Errorf("with bit %d flipped the directory belongs to %+v, in\n%s", bit, claimed, flipped)
		}
	}
}

func TestFailedJoinDoesNotBindTheClusterName(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"mistyped", "shop"} {
		if _, err := Claim(dir, BoltFile, NewIdentity("d", name, nil)); err != nil {
			t.Fatal(err)
		}
		if stored, err := ReadIdentity(dir); err != nil || stored.Cluster != name {
			t.Errorf("stored %+v, %v; want the cluster %q", stored, err, name)
		}
	}
}
