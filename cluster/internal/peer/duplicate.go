package peer

import "example.com/gstate/transport"

// KindDuplicate asks the receiver to look for a second process of the sender.
const KindDuplicate transport.Kind = 70
