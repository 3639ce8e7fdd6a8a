// Runs a command and, after SIGUSR1, delays its syncs and its positional writes to files
// opened with O_DSYNC. It uses seccomp_unotify(2), because LD_PRELOAD does not affect Go
// programs such as etcd, and ptrace would slow down all other system calls.
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// struct seccomp_notif
type notification struct {
	id                       uint64
	thread, _, systemCall, _ uint32
	_                        uint64
	args                     [6]uint64
}

// struct seccomp_notif_resp
type notificationResponse struct {
	id, _    uint64
	_, flags uint32
}

func runWithSlowDisk(delay time.Duration, command []string) {
	fault, _ := signal.NotifyContext(ctx, unix.SIGUSR1)
	// The filter applies to this thread, from which the child inherits it.
	runtime.LockOSThread()
	listener := interceptSystemCalls(unix.SYS_FSYNC, unix.SYS_FDATASYNC, unix.SYS_PWRITE64, unix.SYS_PWRITEV)
	go serve(listener, func(call *notification) {
		if fault.Err() != nil && isSync(call) {
			log.Print("matrix: delaying a sync")
			time.Sleep(delay)
		}
	})
	child := exec.Command(command[0], command[1:]...)
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	child.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	check(child.Run())
}

func interceptSystemCalls(numbers ...uint32) uintptr {
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}}
	for _, number := range numbers {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ, K: number, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// As with a real disk, only a fatal signal interrupts the wait.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		log.Fatalf("seccomp: %v; disk faults need root and Linux 5.19 or later", errno)
	}
	return listener
}

// Lets each intercepted call continue when `before` has returned.
func serve(listener uintptr, before func(*notification)) {
	for {
		call := new(notification)
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(call)))
		if errno == unix.EINTR || errno == unix.ENOENT {
			continue
		} else if errno != 0 {
			log.Fatalf("seccomp: %v", errno)
		}
		go func() {
			before(call)
			response := notificationResponse{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			for errno := unix.EINTR; errno == unix.EINTR; {
				_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response)))
			}
		}()
	}
}

func isSync(call *notification) bool {
	if call.systemCall == unix.SYS_FSYNC || call.systemCall == unix.SYS_FDATASYNC {
		return true
	}
	info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", call.thread, call.args[0]))
	var position, flags int64
	fmt.Sscanf(string(info), "pos: %d\nflags: %o", &position, &flags)
	return flags&unix.O_DSYNC != 0
}
