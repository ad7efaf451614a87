#!/usr/bin/env node
// The `orlop` command: hands over to its program on the pinned Node, or else on the host's.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { launch, root } from './launch.mjs'

/** The commands that build or boot, or use Debian's programs. All others need only Node and ssh. */
const BUILDING =
  `build up ssh ssh-config fleetctl console status halt reload suspend resume destroy network release push
  extension channel serve pxe inspect verify diff lock cache doctor`.split(/\s+/)
const HELP = ['--help', '-h']

const source = 'build/cli/main.ts'
const isCheckout = existsSync(join(root, source))
const isLocal = /\/node_modules\/\.bin\/[^/]+$/.test(process.argv[1])
// npm finds its scripts only in the checkout. Elsewhere the user has an alias or a link.
const isInCheckout = isCheckout && `${process.cwd()}/`.startsWith(`${root}/`)
// How this command was called. Messages must suggest commands that work for this user.
const ORLOP_COMMAND = isInCheckout ? 'npm run orlop --' : isLocal ? 'npx orlop' : 'orlop'

const words = process.argv.slice(2)
// pnpm passes on the `--` that npm removes. A later --help may be meant for another program, as in `orlop ssh`.
const [name = 'help', next] = words[0] === '--' ? words.slice(1) : words
const portable = !BUILDING.includes(name) || HELP.includes(next)

launch(isCheckout ? source : 'dist/orlop.js', words, { tests: false, portable, env: { ORLOP_COMMAND } })

// This process is idle, so it can answer Ctrl-C while the program is in the middle of a computation. A program that
// ends sooner has answered by itself.
const ANSWER_MS = 200
const STOPPING = '\r\x1b[KStopping; press Ctrl-C again to quit without cleaning up.\n'
if (process.stderr.isTTY)
  process.once('SIGINT', () => setTimeout(() => process.stderr.write(STOPPING), ANSWER_MS))
