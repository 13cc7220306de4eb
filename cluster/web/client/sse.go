package client

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"iter"

	"example.com/gstate/cluster/web/api"
)

// isMark holds the known event names, and is true for those without a result. Ordinary events are
// unnamed.
var isMark = map[string]bool{"": false, "message": false, api.EventSynced: true, api.EventProgress: true}

// event is a decoded server-sent event.
type event struct {
	api.Event
	// mark reports that the event has no result and only advances the revision.
	mark bool
	// identity is that of the cluster which sent the event, or empty.
	identity string
}

// readEvents yields the events of a server-sent event stream. It ignores the id field, because the
// data includes the revision, and skips unknown event names, as the standard requires. It ends with
// an error, which is io.EOF if the node closed the stream.
func readEvents(r io.Reader) iter.Seq2[event, error] {
	return func(yield func(event, error) bool) {
		for sent, err := range readFrames(r) {
			if err != nil {
				yield(event{}, err)
				return
			}
			mark, known := isMark[sent.name]
			if !known {
				continue
			}
			e := event{mark: mark}
			e.Exists = true // a node may omit it
			if err := unmarshal(sent.data, &e.Event); !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// frame is an undecoded server-sent event.
type frame struct {
	name string
	data []byte
}

// readFrames yields the events that have data, as the standard requires, and ends like readEvents.
// It skips comments and other fields.
func readFrames(r io.Reader) iter.Seq2[frame, error] {
	return func(yield func(frame, error) bool) {
		lines := bufio.NewReader(r)
		var next frame
		for {
			line, err := readLine(lines, maxResponseBytes-len(next.data))
			switch {
			case err != nil:
				yield(frame{}, err)
				return
			case len(line) > 0:
				field, value, _ := bytes.Cut(line, []byte(":"))
				switch value = bytes.TrimPrefix(value, []byte(" ")); string(field) {
				case "event":
					next.name = string(value)
				case "data":
					next.data = append(next.data, value...)
				}
				continue
			case len(next.data) > 0 && !yield(next, nil):
				return
			}
			next = frame{}
		}
	}
}

// readLine returns the next line without its terminator. A line longer than limit is an error.
func readLine(r *bufio.Reader, limit int) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		switch {
		case len(line) > limit:
			return nil, fmt.Errorf("%w: an event has more than %d bytes", ErrTooLarge, maxResponseBytes)
		case err == nil:
			return bytes.TrimRight(line, "\r\n"), nil
		case err != bufio.ErrBufferFull:
			return nil, err
		}
	}
}
