// Package reads tests linearizable reads, readiness, watches and mirrors.
package reads
