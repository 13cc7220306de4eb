// Package scratch creates temporary directories that are removed even if their program is killed.
//
// For each directory, a shell waits on a pipe that only the program holds open. When the program
// exits in any way, the shell removes the directory. It retries for 30 s, because surviving
// children may still create files. Without sh, as on Windows, or after a power loss, the directory
// remains.
package scratch
