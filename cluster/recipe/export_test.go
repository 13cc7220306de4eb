package recipe

// Withdraw is exported for tests, because the public API cannot make another holder take the path just
// before a withdrawal.
var Withdraw = withdraw
