// Package descriptorstest lets a test on Linux use up the file descriptors of its process.
package descriptorstest
