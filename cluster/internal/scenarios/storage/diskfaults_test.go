package storage

const storeFailed = "storage failed and is disabled until restart"

// diskFaults maps each disk fault to the texts that the node's error must contain.
var diskFaults = map[string][]string{
	"a disk that fills up":                   {"disk is full", "stores nothing until space is freed"},
	"a full disk":                            {storeFailed, "no space left on device"},
	"a failed flush":                         {storeFailed, "input/output error"},
	"a disk that hangs":                      {"disk is hung: a write has not completed in 20s"},
	"an entry that cannot be read":           {storeFailed + ": reading entry"},
	"a log that becomes unreadable":          {storeFailed, "raft.db: the disk is failing"},
	"a log that is removed while it is open": {"log was deleted from its data directory"},
	"an entry with a flipped bit":            {"checksum mismatch in entry", "leave this member stopped and its data directory unchanged"},
	"a truncated log":                        {"raft.db", "leave this member stopped and its data directory unchanged"},
	"a damaged journal":                      {"raft.journal", "leave this member stopped and its data directory unchanged"},
	"a log that is missing":                  {"this member's Raft log is missing"},
	"only damaged snapshots":                 {"corrupt encoding: snapshot"},
	"a damaged identity":                     {"corrupt encoding", "identity.json"},
}
