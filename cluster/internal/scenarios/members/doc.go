// Package members tests membership and leadership: joins, removals, elections, transfers, zones, slow
// disks and feature levels.
package members
