/* The beginning of the single file: it unpacks the build into a private directory, runs it, and removes the directory.
 *
 * The last PAYLOAD_BYTES of the file are one Zstandard frame with a checksum. It contains a `struct entry` for each directory and
 * file, followed by its name and its content, and then an entry of zeros. scripts/standalone/outputs.py writes it.
 *
 * The signals that end a program are blocked from the start, so that only SIGKILL can leave the directory behind.
 */
#include "common.h"

#include <fcntl.h>
#include <ftw.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <zstd.h>

#define OTHER_DIRECTORY "Choose another directory with TMPDIR, and repeat the command. For your home directory, run `export TMPDIR=~`"

struct entry {
    uint32_t mode;
    uint32_t name_bytes;
    uint64_t content_bytes;
};

struct payload {
    ZSTD_DStream *stream;
    ZSTD_inBuffer input;
};

static const int FORWARDED[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};
#define FORWARDED_COUNT (sizeof FORWARDED / sizeof *FORWARDED)

static char program[PATH_MAX];
static char *directory; /* the unpacked build, or NULL if this process has none to remove */

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *place)
{
    (void)status, (void)place;
    type == FTW_DP ? rmdir(path) : unlink(path);
    return 0;
}

static void remove_directory(void)
{
    if (directory)
        nftw(directory, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    directory = NULL;
}

/* Return whether another user could replace an entry of this directory that belongs to us. */
static bool others_can_change(const struct stat *status)
{
    bool is_root = geteuid() == 0;
    mode_t shared = is_root ? S_IWGRP | S_IWOTH : S_IWOTH; /* an ordinary user often has a private group */

    if (is_root && status->st_uid != 0)
        return true;
    return (status->st_mode & shared) && !(status->st_mode & S_ISVTX);
}

static void check_parent(const char *parent)
{
    char path[PATH_MAX];
    struct stat status;
    struct statvfs mount;

    if (statvfs(parent, &mount) == 0 && (mount.f_flag & ST_NOEXEC))
        fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s, because it is mounted with noexec", parent);
    strcpy(path, parent);
    for (char *end = path + strlen(path); end; end = strrchr(path, '/')) {
        *end = '\0';
        const char *ancestor = path[0] ? path : "/";
        if (lstat(ancestor, &status) < 0)
            fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s: %m", parent);
        if (others_can_change(&status))
            fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s, because another user can change %s", parent, ancestor);
    }
}

static void create_directory(void)
{
    char parent[PATH_MAX], *template;
    const char *chosen = getenv("TMPDIR");

    if (!chosen || !chosen[0])
        chosen = "/tmp";
    if (!realpath(chosen, parent))
        fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s: %m", chosen);
    check_parent(parent);
    if (asprintf(&template, "%s/pathmesh-XXXXXX", parent) < 0 || !(directory = mkdtemp(template)))
        fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s: %m", parent);
}

__attribute__((noreturn)) static void fail_as_damaged(void)
{
    fail("Copy the file again, and compare its checksum with SHA256SUMS", "%s is damaged or incomplete", program);
}

__attribute__((noreturn)) static void fail_to_write(void)
{
    fail(OTHER_DIRECTORY, "cannot unpack Pathmesh in %s: %m", directory);
}

static struct payload open_payload(void)
{
    struct stat status;
    int file = open(program, O_RDONLY | O_CLOEXEC);

    if (file < 0 || fstat(file, &status) < 0)
        fail(NULL, "cannot read %s: %m", program);
    if (status.st_size <= PAYLOAD_BYTES)
        fail_as_damaged();
    const char *bytes = mmap(NULL, status.st_size, PROT_READ, MAP_PRIVATE, file, 0);
    ZSTD_DStream *stream = ZSTD_createDStream();
    if (bytes == MAP_FAILED || !stream)
        fail(NULL, "cannot read %s: %m", program);
    close(file);
    return (struct payload){stream, {bytes + status.st_size - PAYLOAD_BYTES, PAYLOAD_BYTES, 0}};
}

/* Read exactly `size` bytes. Return whether the frame has ended with them, which means that its checksum is right. */
static bool read_payload(struct payload *payload, void *target, size_t size)
{
    ZSTD_outBuffer output = {target, size, 0};
    size_t remaining = 1;

    while (output.pos < size) {
        size_t before = output.pos + payload->input.pos;
        remaining = ZSTD_decompressStream(payload->stream, &output, &payload->input);
        if (ZSTD_isError(remaining) || output.pos + payload->input.pos == before)
            fail_as_damaged();
    }
    return remaining == 0;
}

static void write_file(struct payload *payload, int parent, const char *name, const struct entry *entry)
{
    static char buffer[1 << 18];
    int file = openat(parent, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, entry->mode & S_IRWXU);

    if (file < 0)
        fail_to_write();
    for (uint64_t left = entry->content_bytes; left;) {
        size_t size = left < sizeof buffer ? left : sizeof buffer;
        read_payload(payload, buffer, size);
        for (size_t done = 0; done < size;) {
            ssize_t written = write(file, buffer + done, size - done);
            if (written < 0)
                fail_to_write();
            done += written;
        }
        left -= size;
    }
    if (close(file) < 0)
        fail_to_write();
}

static void unpack(struct payload *payload)
{
    char name[PATH_MAX];
    struct entry entry;
    int parent = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (parent < 0)
        fail_to_write();
    while (!read_payload(payload, &entry, sizeof entry)) {
        if (!entry.name_bytes || entry.name_bytes >= sizeof name)
            fail_as_damaged();
        read_payload(payload, name, entry.name_bytes);
        name[entry.name_bytes] = '\0';
        if (name[0] == '/' || strstr(name, "..")) /* the checksum is verified only at the end */
            fail_as_damaged();
        if (!S_ISDIR(entry.mode))
            write_file(payload, parent, name, &entry);
        else if (mkdirat(parent, name, S_IRWXU) < 0)
            fail_to_write();
    }
    close(parent);
    ZSTD_freeDStream(payload->stream);
}

/* Return a signal that has arrived while it was blocked and that the caller does not ignore, or 0. */
static int pending_signal(void)
{
    sigset_t pending;
    struct sigaction action;

    sigpending(&pending);
    for (size_t index = 0; index < FORWARDED_COUNT; index++) {
        int number = FORWARDED[index];
        if (sigismember(&pending, number) && sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            return number;
    }
    return 0;
}

/* End by a signal, so that a shell sees the same status as from the command itself. */
__attribute__((noreturn)) static void end_by(int number)
{
    sigset_t only;

    remove_directory();
    setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    signal(number, SIG_DFL);
    sigemptyset(&only);
    sigaddset(&only, number);
    raise(number);
    sigprocmask(SIG_UNBLOCK, &only, NULL);
    exit(128 + number);
}

static pid_t start(char **arguments, const sigset_t *original_mask)
{
    char *path;

    if (asprintf(&path, "%s/bin/pathmesh", directory) < 0)
        fail(NULL, "out of memory");
    pid_t child = fork();
    if (child < 0)
        fail(NULL, "cannot start a process: %m");
    if (child > 0)
        return child;
    directory = NULL;
    prctl(PR_SET_PDEATHSIG, SIGTERM); /* the command must not outlive a SIGKILL */
    sigprocmask(SIG_SETMASK, original_mask, NULL);
    execv(path, arguments);
    fail(OTHER_DIRECTORY ". If a policy forbids that too, install the archive in /opt", "cannot run %s: %m", path);
}

/* Forward signals to the child until it ends, and return its status. */
static int supervise(pid_t child, const sigset_t *blocked)
{
    int status;
    siginfo_t info;

    while (waitpid(child, &status, WNOHANG) != child) {
        int number = sigwaitinfo(blocked, &info);
        if (number < 0 || number == SIGCHLD)
            continue;
        bool is_from_keyboard = info.si_code == SI_KERNEL && (number == SIGINT || number == SIGQUIT);
        if (!is_from_keyboard) /* the terminal signals the child too */
            kill(child, number);
    }
    return status;
}

int main(int argc, char **argv)
{
    sigset_t blocked, original_mask;

    (void)argc;
    sigemptyset(&blocked);
    for (size_t index = 0; index < FORWARDED_COUNT; index++)
        sigaddset(&blocked, FORWARDED[index]);
    sigaddset(&blocked, SIGCHLD);
    sigaddset(&blocked, SIGPIPE); /* with these two blocked, a write fails instead of ending the process */
    sigaddset(&blocked, SIGXFSZ);
    sigprocmask(SIG_BLOCK, &blocked, &original_mask);
    signal(SIGCHLD, SIG_DFL); /* if the caller ignores it, the child's status would be lost */

    own_path(program);
    struct payload payload = open_payload();
    atexit(remove_directory);
    create_directory();
    unpack(&payload);
    int number = pending_signal();
    if (number)
        end_by(number);
    int status = supervise(start(argv, &original_mask), &blocked);
    if (WIFSIGNALED(status))
        end_by(WTERMSIG(status));
    return WEXITSTATUS(status);
}
