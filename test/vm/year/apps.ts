// The apps of the year: their files, their visitors' requests, and the queries that list the rows which those write.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { parse, stringify } from 'yaml'
import type { Asking } from '../../apps/lib/proxies.ts'
import { ROOT } from '../lib/image.ts'
import type { Operator } from '../servers/lib/operator.ts'

const TOKEN = 'only-for-the-test'
const JOB_MINUTES = 10
export const JOB_EACH_MS = JOB_MINUTES * 60_000
export const FORM = { 'content-type': 'application/x-www-form-urlencoded' }

const TIMED_JOB = {
  image: 'postgres:17',
  env_file: 'reader.env',
  command: `sh -c 'psql "$$DATABASE_URL" -c "create table if not exists runs (at timestamptz); insert into runs values (now())"'`,
  depends_on: ['db'],
  deploy: {
    replicas: 0,
    labels: { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': `*/${JOB_MINUTES} * * * *` },
  },
}

/** As in the files that people copy, WordPress has no health check. */
const BLOG = `services:
  wordpress:
    image: wordpress:6
    restart: always
    depends_on: {db: {condition: service_healthy}}
    environment: {WORDPRESS_DB_HOST: db, WORDPRESS_DB_NAME: notes, WORDPRESS_DB_USER: writer, WORDPRESS_DB_PASSWORD: hush-hush}
    volumes: ["html:/var/www/html"]
    labels: {io.containers.autoupdate: registry, com.centurylinklabs.watchtower.cooldown-delay: "0"}
  db:
    image: mariadb:11
    restart: always
    environment: {MARIADB_DATABASE: notes, MARIADB_USER: writer, MARIADB_PASSWORD: hush-hush}
    healthcheck: {test: [CMD, healthcheck.sh], interval: 2m, timeout: 1m, start_period: 5m}
    volumes: ["db:/var/lib/mysql"]
volumes: {html: , db: }
`

const WWW = `services:
  web: {image: busybox, init: true, command: sh -c 'echo hello > /tmp/index.html; exec httpd -f -h /tmp'}
`

/** The plug-in lies in a volume, so an answer with its header also shows that the files are there. */
const PLUGIN = `<?php
header('X-Image: ' . (getenv('IMAGE') ?: 'first'));
add_filter('wp_is_comment_flood', '__return_false', 99);
add_filter('notify_moderator', '__return_false');
`

export const INSTALLATION = new URLSearchParams({
  weblog_title: 'Notes',
  user_name: 'owner',
  admin_email: 'owner@example.com',
  admin_password: 'hush-admin',
  admin_password2: 'hush-admin',
}).toString()

export const psql = (query: string) => `orlop exec -T reader db psql -U postgres -Atc "${query}"`
export const ADD_TOKEN = psql(
  `insert into api_keys (user_id, token, description) select id, '${TOKEN}', 'test' from users`,
)

export type AppName = 'reader' | 'blog' | 'www'

interface App {
  host: string
  /** A page that answers 200 when the app works. */
  page: string
  eachMs: number
  request(row: string): { path: string } & Asking
  /** The status of a good answer to it. */
  acknowledged: number
  /** The command that prints the rows. Absent for an app without data. */
  list?: string
}

export const APPS: Record<AppName, App> = {
  reader: {
    host: 'reader.example.com',
    page: '/healthcheck',
    eachMs: 10_000,
    request: title => ({
      ...{ method: 'POST', path: '/v1/categories' },
      headers: { 'x-auth-token': TOKEN },
      body: JSON.stringify({ title }),
    }),
    acknowledged: 201,
    list: psql('select title from categories'),
  },
  blog: {
    host: 'blog.example.com',
    page: '/',
    // An emulated machine takes seconds for each page of WordPress.
    eachMs: 30_000,
    request: comment => ({
      ...{ method: 'POST', path: '/wp-comments-post.php', headers: FORM },
      body: `${new URLSearchParams({ comment, author: 'visitor', email: 'visitor@example.com', comment_post_ID: '1' })}`,
    }),
    acknowledged: 302,
    list: `orlop exec -T blog db mariadb -Ne 'select comment_content from notes.wp_comments'`,
  },
  www: {
    host: 'www.example.com',
    page: '/',
    eachMs: 5_000,
    request: () => ({ path: '/' }),
    acknowledged: 200,
  },
}

export const WITH_DATA = ['reader', 'blog'] as const

/** `writeProjects` puts test/demo/reader with a timed job into the owner's folder, and the other apps into folders below it. */
export async function writeProjects(owner: Operator): Promise<void> {
  await cp(join(ROOT, 'test/demo/reader'), owner.folder, { recursive: true })
  const reader = { name: 'reader', ...parse(await owner.read('compose.yaml')) }
  reader.services.tally = TIMED_JOB
  // Each check takes an emulated machine seconds.
  for (const name of ['app', 'db'])
    Object.assign(reader.services[name].healthcheck, { interval: '2m', timeout: '1m' })
  reader.services.app.environment = { CREATE_ADMIN: 1, ADMIN_USERNAME: 'admin', ADMIN_PASSWORD: TOKEN }
  // Three busy machines on two cores can take more than nginx's minute for an answer.
  const front = `proxy_read_timeout 6m;\n${await owner.read('front/default.conf')}`
  await owner.write({
    'compose.yaml': stringify(reader),
    'front/default.conf': front,
    'blog/compose.yaml': BLOG,
    'blog/year.php': PLUGIN,
    'www/compose.yaml': WWW,
  })
}
