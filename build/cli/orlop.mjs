#!/usr/bin/env node
// The `orlop` command: hands over to its program on the pinned Node, or else on the host's.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { launch, root } from './launch.mjs'

/** The commands that need only Node and ssh, with their other spellings. */
const PORTABLE = ['cluster', 'validate', 'keys', 'completion', 'version', '--version', '-v', 'help']
const HELP = ['--help', '-h']

const source = 'build/cli/main.ts'
const isCheckout = existsSync(join(root, source))
const isLocal = /\/node_modules\/\.bin\/[^/]+$/.test(process.argv[1])
// How this command was called. Messages must suggest commands that work for this user.
const ORLOP_COMMAND = isCheckout ? 'npm run orlop --' : isLocal ? 'npx orlop' : 'orlop'

const words = process.argv.slice(2)
// pnpm passes on the `--` that npm removes. A later --help may be meant for another program, as in `orlop ssh`.
const [name = 'help', next] = words[0] === '--' ? words.slice(1) : words
const portable = PORTABLE.includes(name) || HELP.includes(name) || HELP.includes(next)

launch(isCheckout ? source : 'dist/orlop.js', words, { tests: false, portable, env: { ORLOP_COMMAND } })

// This process is idle, so it can answer Ctrl-C while the program is in the middle of a computation. A program that
// ends sooner has answered by itself.
const ANSWER_MS = 200
const STOPPING = '\r\x1b[KStopping; press Ctrl-C again to quit without cleaning up.\n'
if (process.stderr.isTTY)
  process.once('SIGINT', () => setTimeout(() => process.stderr.write(STOPPING), ANSWER_MS))
