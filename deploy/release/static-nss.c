/* Linked into the static binaries. For the sources in /etc/nsswitch.conf that are not built in, such as systemd,
 * a static glibc loads the machine's own modules, which can crash it. So it uses only files and DNS. */
#include <nss.h>

__attribute__((constructor)) static void use_built_in_sources(void) {
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("initgroups", "files");
    __nss_configure_lookup("services", "files");
}
