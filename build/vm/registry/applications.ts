// Images of real programs, made of Debian's packages. Each takes the settings that Compose files commonly give the
// public image of its name.

import { ACCOUNTS, type LayerFile } from './image.ts'

/** The recipe of one image. It lies on top of busybox. */
export interface Application {
  repository: string
  /** The group of the lock with its packages. */
  group: string
  /** Files of the packages that it does without. Every byte costs an emulated machine time. */
  unused: RegExp
  files: LayerFile[]
  /** The member `config` of the image's configuration. */
  settings: object
}

const POSTGRES_PROGRAMS = 'usr/lib/postgresql/17/bin'
const POSTGRES_ID = 999
const PATH = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin'

/** The database is made beside its place and moved there, so that an interrupted first start leaves no half of one. */
const POSTGRES_START = `#!/bin/sh
set -e
[ "\${1#-}" = "$1" ] || set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA"
  chown postgres:postgres "$PGDATA"
  exec su postgres -c 'exec "$0" "$@"' -- "$0" "$@"
fi
chmod 700 "$PGDATA"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  [ -z "$POSTGRES_PASSWORD_FILE" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
  : "\${POSTGRES_PASSWORD:?must be set for a new database}" "\${POSTGRES_USER:=postgres}" "\${POSTGRES_DB:=$POSTGRES_USER}"
  new=$PGDATA/new
  rm -rf "$new"
  printf '%s\\n' "$POSTGRES_PASSWORD" |
    initdb -D "$new" -U "$POSTGRES_USER" --pwfile /dev/fd/0 -E UTF8 --no-locale --auth-local trust \\
      --auth-host scram-sha-256 --no-sync --no-instructions -c 'listen_addresses=*' -c jit=off
  echo 'host all all all scram-sha-256' >> "$new/pg_hba.conf"
  [ "$POSTGRES_DB" = postgres ] ||
    echo "CREATE DATABASE \\"$POSTGRES_DB\\" STRATEGY file_copy" |
    postgres --single -F -D "$new" -c exit_on_error=on postgres > /dev/null
  mv "$new/PG_VERSION" "$new/.version"
  mv "$new"/* "$PGDATA"
  mv "$new/.version" "$PGDATA/PG_VERSION"
  rmdir "$new"
  sync -f "$PGDATA"
fi
exec "$@"
`

const NGINX_MAIN = `user nobody nogroup;
error_log stderr notice;
pid /run/nginx.pid;
events {}
http {
  include mime.types;
  access_log /dev/stdout;
  include conf.d/*.conf;
}
`

/** The images that tests of apps run. */
export const APPLICATIONS: readonly Application[] = [
  {
    repository: 'miniflux/miniflux',
    group: 'container-miniflux',
    unused: /^etc\/./,
    files: [],
    settings: {
      Env: [PATH, 'LISTEN_ADDR=0.0.0.0:8080'],
      Cmd: ['/usr/bin/miniflux'],
      User: '65534',
      ExposedPorts: { '8080/tcp': {} },
    },
  },
  {
    repository: 'library/nginx',
    group: 'container-nginx',
    unused: /^etc\/(?!nginx$|nginx\/(mime\.types|conf\.d)$)/,
    files: [
      text('etc/nginx/nginx.conf', NGINX_MAIN),
      text('etc/nginx/conf.d/default.conf', 'server {\n  listen 80;\n  root /usr/share/nginx/html;\n}\n'),
    ],
    settings: {
      Env: [PATH],
      Cmd: ['nginx', '-g', 'daemon off;'],
      ExposedPorts: { '80/tcp': {} },
      StopSignal: 'SIGQUIT',
    },
  },
  {
    repository: 'library/postgres',
    group: 'container-postgres',
    unused: new RegExp(
      `^etc/.|/bitcode/|/llvmjit|/zoneinfo/.+/|^${POSTGRES_PROGRAMS}/(?!(postgres|initdb|psql|pg_isready|pg_dump)$)`,
    ),
    files: [
      text(
        'etc/passwd',
        `${ACCOUNTS['etc/passwd']}postgres:x:${POSTGRES_ID}:${POSTGRES_ID}::/var/lib/postgresql:/bin/sh\n`,
      ),
      text('etc/group', `${ACCOUNTS['etc/group']}postgres:x:${POSTGRES_ID}:\n`),
      { ...text('usr/bin/docker-entrypoint.sh', POSTGRES_START), mode: 0o755 },
      ...['var/lib/postgresql', 'var/lib/postgresql/data', 'run/postgresql'].map(
        (name): LayerFile => ({ name, type: 'directory', mode: 0o1777, uid: POSTGRES_ID, gid: POSTGRES_ID }),
      ),
    ],
    settings: {
      Env: [`${PATH}:/${POSTGRES_PROGRAMS}`, 'PGDATA=/var/lib/postgresql/data'],
      Entrypoint: ['docker-entrypoint.sh'],
      Cmd: ['postgres'],
      Volumes: { '/var/lib/postgresql/data': {} },
      ExposedPorts: { '5432/tcp': {} },
      StopSignal: 'SIGINT',
    },
  },
  {
    repository: 'library/sqlite',
    group: 'container-sqlite',
    unused: /^etc\/./,
    files: [],
    settings: { Env: [PATH], Cmd: ['sqlite3'] },
  },
]

/** Files of packages that no image needs. */
export const UNUSED = /\/gconv\/|\/ossl-modules\/|\/libicu(io|test|tu)\./

/** The names that Debian's base-files would bring. */
export const BASE_FILES: readonly LayerFile[] = [
  { name: 'run', type: 'directory', mode: 0o755 },
  { name: 'var/run', type: 'symlink', linkname: '../run', mode: 0o777 },
  { name: 'lib', type: 'symlink', linkname: 'usr/lib', mode: 0o777 },
  { name: 'lib64', type: 'symlink', linkname: 'usr/lib64', mode: 0o777 },
]

function text(name: string, content: string): LayerFile {
  return { name, type: 'file', mode: 0o644, content }
}
