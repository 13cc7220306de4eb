package protocol

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"example.com/gstate/tree"
)

// Any command that decodes must re-encode to the same bytes, because the encoding is canonical.
func FuzzDecodeCommand(f *testing.F) {
	f.Add(openCommand())
	f.Add(encodeCommand(f, everyCommand(f)))
	f.Add(applyCommand(Header{1, 1, 1}, nil, nil))
	f.Add(AppendAuthoredCommand(nil, KindLeave, Header{Session: 1}, "anna", nil))
	f.Add(EncodeTick(250))
	f.Add(EncodeRaise(1))
	f.Add(EncodeAction(KindAudit, "", NewAction(1, "lock.break", map[string]string{"path": "a", "token": "7"})))
	f.Add(encodeCommand(f, quotaCommand()))
	f.Add(EncodeCheckpoint(Checkpoint{Index: 1}))
	f.Add(encodeCommand(f, everyLifetimeOperation()))
	f.Add(transactionCommand(Header{1, 1, 1}, prefixedCommand()))
	f.Add(AppendCommand(nil, KindLeave, Header{Session: 1}, nil))
	stage, restore := restoring()
	f.Add(encodeCommand(f, stage))
	f.Add(encodeCommand(f, restore))
	f.Add(AppendCommand(nil, KindResolve, Header{Session: 1, Sequence: 2}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		command, err := DecodeCommand(data)
		if err != nil {
			return
		}
		if err := command.Validate(); err != nil {
			t.Errorf("%x was decoded as an invalid command: %v", data, err)
		}
		_, rest, _ := cutAuthor(data) // a Command has no author
		again := encodeCommand(t, command)
		if !bytes.Equal(again, append([]byte{data[0], commandVersion}, rest...)) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, command, again)
		}
	})
}

// The input is an entry's body. The test adds the checksum, which the fuzzer could not guess.
func FuzzDecodeEntry(f *testing.F) {
	f.Add(EncodeEntry(nil)[EntryHeaderBytes:])
	f.Add(EncodeEntry([][]byte{openCommand(), {}, []byte("third")})[EntryHeaderBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		entry := checksumEntry(body)
		commands, err := DecodeEntry(entry)
		if err != nil {
			return
		}
		if again := EncodeEntry(commands); !bytes.Equal(again, entry) {
			t.Errorf("%x was decoded as %x, which is encoded as %x", entry, commands, again)
		}
	})
}

// checksumEntry prefixes body with the entry version and checksum.
func checksumEntry(body []byte) []byte {
	entry := binary.LittleEndian.AppendUint32([]byte{entryVersion}, crc32.Checksum(body, Castagnoli))
	return append(entry, body...)
}

func FuzzDecodeAnswers(f *testing.F) {
	f.Add(AppendAnswers(nil, nil))
	f.Add(AppendAnswers(nil, []Answer{{Code: CodeConflict, Revision: 300, At: 2, Detail: 299}, {}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		answers, err := DecodeAnswers(data)
		if err != nil {
			return
		}
		if again := AppendAnswers(nil, answers); !bytes.Equal(again, data) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, answers, again)
		}
	})
}

func FuzzDecodeCheckpoint(f *testing.F) {
	f.Add(AppendCheckpoint(nil, Checkpoint{}))
	f.Add(AppendCheckpoint(nil, Checkpoint{Index: 300, Digest: tree.Digest{1, 2}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		checkpoint, err := DecodeCheckpoint(data)
		if err != nil {
			return
		}
		if again := AppendCheckpoint(nil, checkpoint); !bytes.Equal(again, data) {
			t.Errorf("%x was decoded as %+v, which is encoded as %x", data, checkpoint, again)
		}
	})
}
