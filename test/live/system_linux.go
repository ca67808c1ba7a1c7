package live

import "syscall"

const closeOnExec = syscall.SOCK_CLOEXEC

func killWithThread(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

func onMainThread() bool { return syscall.Gettid() == syscall.Getpid() }
