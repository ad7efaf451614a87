/*
 * New images for an app, without its Compose file (docs/apps-images.md, "New images without the Compose file").
 *
 *   POST /v1/apps/APP/redeploy    RedeployBody, lines to RedeployAnswer
 *
 * The `progress` lines are those of the pulls. A caller that leaves during a pull has changed nothing; once the answer
 * is `begun`, the roll-out needs no caller. Besides the answers there are the usual errors: 400 for a request of the
 * wrong form, 404 from an appd that lacks the route, 409 with `planned`, and 503 if a retry may help.
 */

import { UserError } from '../errors.ts'
import { printable } from '../printable.ts'
import { isServiceName } from './names.ts'
import type { ImageFacts } from './revision.ts'
import type { AppBody, Change } from './shapes.ts'

/** An app has no more services. */
const WORDS_MAX = 100
const QUOTED_LENGTH_MAX = 80
/** Docker's grammar of a tag, of a digest, or of both. None has a `/` or a `:` that could name another repository. */
const TAG = /^(\w[\w.-]{0,127})?(@sha256:[0-9a-f]{64})?$/
/** appd's own tags, by which it removes images (docs/protocols/apps.md, "Pulled images"). */
const MARK = /^orlop-[0-9a-f]{12}(@|$)/

export interface RedeployBody {
  /** By service, as `readTagWords` returns them. Without any, the tags of all pulled images are resolved again. */
  tags: Record<string, string>
  /** Absent: the roll-out begins. `plan` pulls and changes nothing, and `dry-run` does not even pull. */
  stopsAfter?: 'plan' | 'dry-run'
  /** Of the plan that was shown, so that the app gets just that. The error is 409 if the app has changed since. */
  planned?: Pick<RedeployPlan, 'index' | 'images'>
  /** The author, for the app's history. It is cut to 100 characters. */
  by?: string
  /** No backup is made before the roll-out. */
  skipsBackup?: boolean
  /**
   * The caller may choose this app's code, and nothing else: it is a key for CI. appd then refuses an app in which a
   * service is root on the machine, an image with `orlop.` labels, and to start a service that a person has stopped.
   * `planned` and `skipsBackup` get 400. The answer names no other app, and no login of a registry.
   */
  isRestricted?: boolean
}

/** Only `begun` has changed anything. No answer has the value of a variable, a command or the content of a file. */
export type RedeployAnswer =
  /** Another roll-out, a rollback, a restore or a removal runs. Send the same request later; nothing is queued. */
  | { kind: 'busy'; reason: string }
  /** Each is one line with its way out. An app that does not exist is refused too. The exit status is 1. */
  | { kind: 'refused'; refusals: string[] }
  /** The app runs these images already, and gets no revision. The exit status is 0. */
  | { kind: 'unchanged'; revision: number; notes: string[] }
  /** Only with `stopsAfter`. */
  | { kind: 'planned'; plan: RedeployPlan }
  /**
   * Follow it by `GET /v1/apps/APP?after=TAG`, from `app.tag`. It has succeeded when the phase is `running` and `good`
   * is `plan.revision`.
   */
  | { kind: 'begun'; plan: RedeployPlan; app: AppBody }

export interface RedeployPlan {
  app: string
  /** The number of the new revision. */
  revision: number
  /** The head's index. */
  index: number
  changes: Change[]
  notes: string[]
  /** By the name that was pulled. */
  images: Record<string, ImageFacts>
}

/**
 * `readTagWords` reads `SERVICE=TAG`, `SERVICE=@sha256:DIGEST` and `SERVICE=TAG@sha256:DIGEST`, and returns what follows
 * each `=` by service. An empty tag needs `mayEnd`: in a script it is a variable that was not set.
 *
 * @throws UserError, in one printable line
 */
export function readTagWords(words: readonly string[], { mayEnd = false } = {}): Record<string, string> {
  if (words.length > WORDS_MAX) throw new UserError(`more than ${WORDS_MAX} services are named`)
  const tags = new Map<string, string>()
  for (const word of words) {
    const at = word.indexOf('=')
    const [service, tag] = [word.slice(0, at), word.slice(at + 1)]
    const quoted = JSON.stringify(printable(word.slice(0, QUOTED_LENGTH_MAX)))
    if (at < 0 || !isServiceName(service))
      throw new UserError(`${quoted} names no service and tag`, 'write SERVICE=TAG or SERVICE=@sha256:DIGEST')
    const isValid = tag === '' ? mayEnd : TAG.test(tag) && !MARK.test(tag)
    if (!isValid) throw new UserError(`${quoted} has no valid tag`, adviceFor(tag))
    if ((tags.get(service) ?? tag) !== tag) throw new UserError(`${service} is given two tags`, 'give it one')
    tags.set(service, tag)
  }
  return Object.fromEntries(tags)
}

function adviceFor(tag: string): string {
  if (tag === '') return 'write one after the ='
  if (MARK.test(tag)) return 'the machines keep tags of this form for themselves, so choose another'
  if (tag.includes('sha256:')) return 'write a digest as @sha256: and 64 digits of 0-9 and a-f'
  if (/[/:]/.test(tag))
    return 'write only the tag, which has no / or :; the repository stays that of the Compose file'
  return 'a tag has up to 128 letters, digits and _.-, and does not begin with . or -'
}
