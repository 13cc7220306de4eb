package cli

import (
	"os"
	"strings"
)

// IsStore reports whether location is a URL or a directory, rather than a file.
func IsStore(location string) bool {
	info, err := os.Stat(location)
	return strings.Contains(location, "://") || err == nil && info.IsDir()
}
