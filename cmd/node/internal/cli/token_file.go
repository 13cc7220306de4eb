package cli

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode"
)

const (
	// tokenVariable holds the token of a command that has no token file.
	tokenVariable = EnvironmentPrefix + "TOKEN"
	// maxTokenFileBytes exceeds any token that fits in an HTTP header.
	maxTokenFileBytes = 1 << 20
)

// ReadToken reads the token in a file.
func ReadToken(path string) (string, error) {
	content, err := ReadTextFile(path, maxTokenFileBytes)
	token := strings.TrimSpace(string(content))
	if err == nil && (token == "" || strings.Contains(token, " ") || strings.ContainsFunc(token, unicode.IsControl)) {
		err = fmt.Errorf("%s: want a file with one token, without spaces or control characters", path)
	}
	return token, err
}

// tokenFile follows the token in a file. It reads the file each time, because a replacement can have
// the same size and modification time.
type tokenFile struct {
	path string
	// warn is called when the file becomes unusable.
	warn func(error)

	mu sync.Mutex
	// token is the last usable content, and failing reports that the last read has failed.
	token   string
	failing bool
}

func openTokenFile(path string, warn func(error)) (*tokenFile, error) {
	token, err := ReadToken(path)
	if err != nil {
		return nil, err
	}
	return &tokenFile{path: path, warn: warn, token: token}, nil
}

// current returns the token in the file, or the previous one while the file is unusable.
func (f *tokenFile) current() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if info, err := os.Stat(f.path); err == nil && !info.Mode().IsRegular() {
		return f.token // reading a pipe or a terminal again could block
	}
	token, err := ReadToken(f.path)
	if err == nil {
		f.token = token
	} else if !f.failing {
		f.warn(err)
	}
	f.failing = err != nil
	return f.token
}
