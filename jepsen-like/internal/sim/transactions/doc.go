// Package transactions checks that transactions are strictly serializable ([Lists]) and see no
// phantoms ([Bookings]), and that single values are linearizable ([Registers]).
// [Migrations] checks that a migration undoes no write, and [Unique] that no two records share a value.
package transactions
