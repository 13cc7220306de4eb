package commands

import (
	"testing"

	"example.com/gstate/cluster/web/api"
)

func TestStatusShowsAFailingRetentionBesideTheLastBackup(t *testing.T) {
	backups := api.BackupStatus{Every: 60, Age: 5, Name: "new", Revision: 2, RetentionProblem: "deleting old: Access Denied"}
	got := backupText([]report{{status: api.Status{Role: "leader", Backup: backups}}})
	if want := "last good backup: 5s old, revision 2, new\nold backups are not deleted: deleting old: Access Denied\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
