package cli

import (
	"fmt"
	"io"
	"os"

	"example.com/gstate/cluster/textfile"
)

// ReadText reads r to its end and returns the text as UTF-8. It fails for more than limit
// bytes, and for an encoding that textfile.Decode rejects. name describes r in errors.
func ReadText(r io.Reader, name string, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, limit)
	}
	if data, err = textfile.Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}

// ReadTextFile is like ReadText for the file at path.
func ReadTextFile(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadText(file, path, limit)
}
