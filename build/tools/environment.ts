// The tools run with their own loader and libraries. They still read the host's /etc/ld.so.preload, /etc/selinux/config,
// locale.alias and mtools.conf, which cannot be turned off.

import { libraryFolder, OWN_ARCH } from '#lib/architecture.ts'

/** The library that answers a program's questions about users from files of our choice. */
export const USERS_LIBRARY: string = `${libraryFolder(OWN_ARCH)}/libnss_wrapper.so`

/**
 * These programs stop when they cannot look up their user. The tree's libc cannot ask the host's LDAP, SSSD or
 * systemd-homed, and a container may have no entry at all.
 */
const NEEDS_USER = /(^|\/)(ssh(-[a-z]+)?|scp|sftp)$/

export interface User {
  uid: number
  gid: number
  name: string
  home: string
}

/** Whether a program has to be told who its user is. */
export function needsUser(program: string): boolean {
  return NEEDS_USER.test(program)
}

/** The files `passwd` and `group` with this one user. */
export function userFiles({ uid, gid, name, home }: User): { passwd: string; group: string } {
  const field = (text: string, otherwise: string) => (/^[^:\n]+$/.test(text) ? text : otherwise)
  const user = field(name, 'user')
  return {
    passwd: `${user}:x:${uid}:${gid}::${field(home, '/nonexistent')}:/bin/sh\n`,
    group: `${user}:x:${gid}:\n`,
  }
}

/**
 * The whole environment of a tool. Debian's programs have paths compiled in, which on another host are missing or hold
 * other settings; each variable here points one of them into the tree, or at nothing.
 */
export function toolEnvironment(tree: string): Record<string, string> {
  const libraries = `${tree}/${libraryFolder(OWN_ARCH)}`
  return {
    PATH: `${tree}/bin:/usr/bin:/bin`,
    HOME: '/nonexistent',
    LC_ALL: 'C',
    LOCPATH: `${tree}/usr/lib/locale`,
    // mtools loads code page 850 from here.
    GCONV_PATH: `${libraries}/gconv`,
    TZ: 'UTC',
    TZDIR: `${tree}/usr/share/zoneinfo`,
    MKE2FS_CONFIG: `${tree}/etc/mke2fs.conf`,
    E2FSCK_CONFIG: '/dev/null',
    BLKID_CONF: '/dev/null',
    BLKID_FILE: '/dev/null',
    OPENSSL_CONF: '/dev/null',
    OPENSSL_MODULES: `${libraries}/ossl-modules`,
    GNUTLS_SYSTEM_PRIORITY_FILE: '/dev/null',
    NLSYSCONFDIR: `${tree}/etc/libnl-3`,
    QEMU_MODULE_DIR: `${libraries}/qemu`,
    // mtools always reads /etc/mtools.conf. These are its defaults, and variables win over that file.
    MTOOLSRC: '/dev/null',
    MTOOLS_NO_VFAT: '0',
    MTOOLS_LOWER_CASE: '0',
    MTOOLS_NAME_NUMERIC_TAIL: '1',
    DEFAULT_CODEPAGE: '850',
  }
}
