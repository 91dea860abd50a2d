/* The functions that both programs of a standalone build use. */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>

/* Print an error as Pathmesh does, and exit with the status 1. `hint` may be NULL. */
__attribute__((noreturn, format(printf, 2, 3))) static void fail(const char *hint, const char *format, ...)
{
    va_list values;
    char message[2 * PATH_MAX];

    va_start(values, format);
    vsnprintf(message, sizeof message, format, values);
    va_end(values);
    fprintf(stderr, "pathmesh: %s\n", message);
    if (hint)
        fprintf(stderr, "  step: %s\n", hint);
    exit(1);
}

/* Store the path of this program, without symbolic links. A rescue system may lack /proc. */
static void own_path(char path[PATH_MAX])
{
    if (!realpath("/proc/self/exe", path) && !realpath((const char *)getauxval(AT_EXECFN), path))
        fail(NULL, "cannot find this program's own file: %m");
}
