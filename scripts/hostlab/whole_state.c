/* Lets User-Mode Linux run on processors with a large register state, such as those with AMX.

   The guest kernel saves and restores only 2,696 bytes of a process's extended state. The host kernel accepts only the complete state
   (xstateregs_set in arch/x86/kernel/fpu/regset.c). This wrapper fills in the rest from the current state of the process. It is
   preloaded into the guest kernel, which is the only caller of ptrace. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <stdarg.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/uio.h>

long ptrace(enum __ptrace_request request, ...)
{
    static long (*real)(enum __ptrace_request, pid_t, void *, void *);
    static char state[65536]; /* Static because the guest kernel has small stacks and only one thread. */
    va_list rest;
    va_start(rest, request);
    pid_t pid = va_arg(rest, pid_t);
    void *address = va_arg(rest, void *), *data = va_arg(rest, void *);
    va_end(rest);
    if (!real)
        real = dlsym(RTLD_NEXT, "ptrace");
    struct iovec *part = data, whole = {state, sizeof state};
    if (request == PTRACE_SETREGSET && (long)address == NT_X86_XSTATE
        && !real(PTRACE_GETREGSET, pid, address, &whole) && part->iov_len < whole.iov_len) {
        memcpy(state, part->iov_base, part->iov_len);
        data = &whole;
    }
    return real(request, pid, address, data);
}
