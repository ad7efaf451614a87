// WordPress and MariaDB, made of Debian's packages. They are large, so the registry of the other tests lacks them.

import type { Application } from '../../../build/vm/registry/applications.ts'
import { ACCOUNTS, type LayerFile } from '../../../build/vm/registry/image.ts'

const PATH = 'PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin'
const MYSQL_ID = 999
const WWW_ID = 33
const SOURCE = 'usr/share/wordpress'

/**
 * It does what `mariadb-install-db` does, without the help texts and the schema `sys`, which take most of the time. The
 * mark comes last, so that an interrupted first start is repeated.
 */
const MARIADB_START = `#!/bin/sh
set -e
[ "$1" = mariadbd ] || exec "$@"
cd /var/lib/mysql
chown mysql:mysql .
if [ ! -e mariadb_upgrade_info ]; then
  : "\${MARIADB_DATABASE:?must be set}" "\${MARIADB_USER:?must be set}" "\${MARIADB_PASSWORD:?must be set}"
  quoted() { printf %s "$1" | sed "s/['\\\\\\\\]/&&/g"; }
  user="'$(quoted "$MARIADB_USER")'@'%'"
  {
    printf '%s;\\n' 'CREATE DATABASE IF NOT EXISTS mysql' 'USE mysql' "SET @auth_root_socket='root'"
    for part in system_tables performance_tables system_tables_data; do cat /usr/share/mariadb/mariadb_$part.sql; done
    echo 'FLUSH PRIVILEGES;'
    echo "CREATE DATABASE IF NOT EXISTS \\\`$MARIADB_DATABASE\\\`;"
    echo "CREATE OR REPLACE USER $user IDENTIFIED BY '$(quoted "$MARIADB_PASSWORD")';"
    echo "GRANT ALL ON \\\`$MARIADB_DATABASE\\\`.* TO $user;"
  } | mariadbd --bootstrap
  touch mariadb_upgrade_info
fi
exec "$@"
`

/** A TLS key, made anew at each start, would cost an emulated machine many seconds. */
const MARIADB_SETTINGS = `[client-server]
socket = /run/mysqld/mysqld.sock
skip-ssl
[mariadbd]
user = mysql
datadir = /var/lib/mysql
skip-name-resolve
innodb-buffer-pool-size = 32M
innodb-log-file-size = 8M
innodb-use-native-aio = 0
aria-pagecache-buffer-size = 8M
key-buffer-size = 1M
`

const MARIADB_CHECK = `#!/bin/sh
exec mariadb -e 'SELECT 1 FROM mysql.innodb_table_stats LIMIT 0'
`

/** The file that is looked for is written last, so that an interrupted first start is repeated. */
const WORDPRESS_START = `#!/bin/sh
set -e
if [ "$1" = apache2-foreground ] && [ ! -e wp-config.php ]; then
  chown www-data:www-data .
  su www-data -c 'cp -R /${SOURCE}/. . && cp wp-config-docker.php wp-config.php'
fi
exec "$@"
`

const APACHE_START = `#!/bin/sh
rm -f /run/apache2.pid
exec apache2 -DFOREGROUND "$@"
`

const APACHE_MODULES = ['mpm_prefork', 'authz_core', 'dir']
const APACHE_SETTINGS = `${APACHE_MODULES.map(name => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`).join('\n')}
LoadModule php_module /usr/lib/apache2/modules/libphp8.4.so
ServerName localhost
Listen 80
User www-data
Group www-data
DefaultRuntimeDir /run
PidFile /run/apache2.pid
ErrorLog /proc/self/fd/2
CustomLog /proc/self/fd/1 "%h %t \\"%r\\" %>s %b"
StartServers 2
MinSpareServers 1
DocumentRoot /var/www/html
DirectoryIndex index.php
<FilesMatch \\.php$>
  SetHandler application/x-httpd-php
</FilesMatch>
`

/** An emulated machine needs more than PHP's usual 30 s for some pages, and gains nothing by its optimiser. */
const PHP_SETTINGS = `extension = mysqlnd
extension = mysqli
extension = ctype
zend_extension = opcache
opcache.optimization_level = 0
pcre.jit = 0
max_execution_time = 0
display_errors = Off
log_errors = On
`

const WORDPRESS_SETTINGS = `<?php
foreach (['HOST', 'NAME', 'USER', 'PASSWORD'] as $name) define("DB_$name", getenv("WORDPRESS_DB_$name"));
define('DB_CHARSET', 'utf8mb4');
define('DB_COLLATE', '');
define('WP_DEFAULT_THEME', 'plain');
define('DISABLE_WP_CRON', true);
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
`

/** WordPress would ask for updates, and look its own name up. */
const OFFLINE = `<?php
add_filter('pre_http_request', fn() => new WP_Error('offline', 'Tests ask nothing outside.'));
`

/** WordPress's own themes are made of blocks, which take far longer to render. */
const THEME = `<!DOCTYPE html>
<title><?php bloginfo('name'); ?></title>
<?php while (have_posts()) { the_post(); the_title('<h2>', '</h2>'); the_content(); }
`

/** Each takes the settings that Compose files commonly give the public image of its name. */
export const WORDPRESS_IMAGES: readonly Application[] = [
  {
    repository: 'library/mariadb',
    group: 'container-mariadb',
    unused:
      /^etc\/.|^usr\/bin\/(?!mariadb$)|^usr\/share\/mariadb\/(fill_help|mariadb_sys_|(?!english)\w+\/errmsg)/,
    files: [
      ...account('mysql', MYSQL_ID, ['var/lib/mysql', 'run/mysqld']),
      file('etc/my.cnf', MARIADB_SETTINGS),
      file('usr/bin/docker-entrypoint.sh', MARIADB_START),
      file('usr/bin/healthcheck.sh', MARIADB_CHECK),
    ],
    settings: {
      Env: [PATH],
      Entrypoint: ['docker-entrypoint.sh'],
      Cmd: ['mariadbd'],
      Volumes: { '/var/lib/mysql': {} },
      ExposedPorts: { '3306/tcp': {} },
    },
  },
  {
    repository: 'library/wordpress',
    group: 'container-wordpress',
    unused: new RegExp(
      [
        '^etc/.|/zoneinfo/(?!Etc/).+/|/fileinfo\\.so$',
        `/apache2/modules/mod_(?!(${APACHE_MODULES.join('|')})\\.so)`,
        // Only browsers read most of these. The rest is Debian's own configuration, and a plugin.
        `^${SOURCE}/(.*\\.(js|s?css|png|gif)$|\\.htaccess|wp-config\\.php|wp-content/plugins/akismet)`,
      ].join('|'),
    ),
    files: [
      ...account('www-data', WWW_ID, ['var/www/html']),
      file('etc/apache2/apache2.conf', APACHE_SETTINGS),
      file('etc/php/8.4/apache2/php.ini', PHP_SETTINGS),
      file('usr/bin/docker-entrypoint.sh', WORDPRESS_START),
      file('usr/bin/apache2-foreground', APACHE_START),
      file(`${SOURCE}/wp-config-docker.php`, WORDPRESS_SETTINGS),
      file(`${SOURCE}/wp-content/mu-plugins/offline.php`, OFFLINE),
      file(`${SOURCE}/wp-content/themes/plain/style.css`, '/* Theme Name: Plain */\n'),
      file(`${SOURCE}/wp-content/themes/plain/index.php`, THEME),
    ],
    settings: {
      Env: [PATH],
      Entrypoint: ['docker-entrypoint.sh'],
      Cmd: ['apache2-foreground'],
      WorkingDir: '/var/www/html',
      Volumes: { '/var/www/html': {} },
      ExposedPorts: { '80/tcp': {} },
      StopSignal: 'SIGWINCH',
    },
  },
]

function file(name: string, content: string): LayerFile {
  return { name, type: 'file', mode: content.startsWith('#!') ? 0o755 : 0o644, content }
}

function account(user: string, id: number, folders: readonly string[]): LayerFile[] {
  return [
    file('etc/passwd', `${ACCOUNTS['etc/passwd']}${user}:x:${id}:${id}::/${folders[0]}:/bin/sh\n`),
    file('etc/group', `${ACCOUNTS['etc/group']}${user}:x:${id}:\n`),
    ...folders.map((name): LayerFile => ({ name, type: 'directory', mode: 0o755, uid: id, gid: id })),
  ]
}
