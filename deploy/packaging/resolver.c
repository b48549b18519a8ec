/* Linked into static binaries. They look up names with what is built in, whatever /etc/nsswitch.conf says: glibc would
 * load other modules from the machine, and those may crash a program that was linked with another version of it. */
#include <nss.h>

__attribute__((constructor)) static void use_built_in_modules(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
}
