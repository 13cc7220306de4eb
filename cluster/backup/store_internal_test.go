package backup

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestReadOnlyDirectoryNamesTheSettingOfSystemd(t *testing.T) {
	dir := t.TempDir()
	err := explainWrite(Dir(dir), &fs.PathError{Op: "open", Path: dir, Err: syscall.EROFS})
	if !errors.Is(err, syscall.EROFS) || !strings.Contains(err.Error(), "ReadWritePaths="+dir) {
		t.Error(err)
	}
}
