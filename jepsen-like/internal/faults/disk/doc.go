// Package disk provides real disks that can fail. Each is an ext4 file system on a loop device,
// mounted in a private mount namespace (a [Room]). [Hinder] delays or fails a process's fsync calls
// with strace, because a failing device would need kernel modules.
//
// No mount, loop device, file or blocked process outlives this process, even after SIGKILL.
//
// Disks need Linux, root and mkfs.ext4. Freezing needs fsfreeze, and Hinder needs strace and
// permission to trace. Otherwise the error matches [ErrUnavailable]. A power cut keeps what reached
// the device without a flush, and tears no sectors, whereas a real disk may do both.
//
// Nothing may copy the mount namespace (unshare, ip netns exec) while a disk is mounted: the copy
// keeps it mounted, and Replug fails with [ErrInUse]. Use setns to enter a network namespace.
package disk
