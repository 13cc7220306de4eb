// Package bugs wraps nodes with faulty implementations, to show that the simulator's checkers detect
// violations. Each function is a world.Bug or returns one.
package bugs
