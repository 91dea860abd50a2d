/* bin/pathmesh of a standalone build: it replaces itself with the build's Python, and leaves the environment as it is.
 *
 * Python gets the real path of the build. A running agent therefore keeps its own files if a link is switched to another build.
 */
#include "common.h"

#include <gnu/libc-version.h>

#define OLDEST_GLIBC "2.28"

int main(int argc, char **argv)
{
    char root[PATH_MAX], *python, *script;

    if (strverscmp(gnu_get_libc_version(), OLDEST_GLIBC) < 0)
        fail("Use a newer system, such as RHEL 8", "this program needs glibc " OLDEST_GLIBC ", but the host has %s", gnu_get_libc_version());
    own_path(root);
    for (int level = 0; level < 2 && strrchr(root, '/'); level++)
        *strrchr(root, '/') = '\0';

    char **arguments = calloc(argc + 5, sizeof *arguments);
    if (!arguments || asprintf(&python, "%s/libexec/pathmesh", root) < 0 || asprintf(&script, "%s/libexec/start.py", root) < 0)
        fail(NULL, "out of memory");
    arguments[0] = python;
    arguments[1] = "-I"; /* ignore PYTHONPATH and the user's own packages */
    arguments[2] = "-B"; /* write no bytecode */
    arguments[3] = script;
    for (int index = 1; index < argc; index++)
        arguments[3 + index] = argv[index];
    execv(python, arguments);
    fail("Unpack the whole archive, and link to its bin/pathmesh instead of copying that file", "cannot run %s: %m", python);
}
