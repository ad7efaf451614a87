import { createReadStream } from 'node:fs'
import { resolve } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { PEM_BYTES_MAX, readCertificate } from '#lib/apps/ingress/pem.ts'
import { routeKey } from '#lib/apps/ingress/spelling.ts'
import { readTrustedProxies } from '#lib/apps/ingress/trusted.ts'
import type { ChoiceChanges, KnownChoices, Project } from '#lib/apps/project.ts'
import { readTagWords } from '#lib/apps/redeploy.ts'
import type { PlanBody } from '#lib/apps/shapes.ts'
import { updateLabelOf } from '#lib/apps/translate/auto-update.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { fieldsOf } from '#lib/object.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'

/** `readChoices` reads the flags of `deploy` that the app remembers. */
export async function readChoices({ flags }: Context): Promise<ChoiceChanges> {
  const pairs = (name: string, form: string): Record<string, string> =>
    Object.fromEntries(
      flags.all(name).map(word => {
        const at = name === 'certificate' ? word.indexOf('=') : word.lastIndexOf('=')
        if (at < 1) throw new Failure(`--${name} ${JSON.stringify(word)}: write ${form}`, 2)
        return [word.slice(0, at), word.slice(at + 1)]
      }),
    )
  const certificates = new Map<string, string>()
  for (const [host, file] of Object.entries(pairs('certificate', 'HOST=FILE')))
    certificates.set(routeKey(host), file === '' ? '' : await readCertificateFiles(routeKey(host), file))
  const listed = (name: string): string[] =>
    flags.all(name).flatMap(word => word.split(/[\s,]+/).filter(Boolean))
  return {
    ...(flags.given('acme') && { acme: flags.text('acme') }),
    ...(certificates.size > 0 && { certificates: Object.fromEntries(certificates) }),
    ...(flags.given('trusted-proxy') && { trustedProxies: readTrustedProxies(listed('trusted-proxy')) }),
    ...(flags.given('auto-update') && { autoUpdate: listed('auto-update') }),
    ...(flags.given('access-log') && { hasAccessLog: flags.on('access-log') }),
    ...(flags.given('tag') && { tags: readTags(flags.all('tag'), { mayEnd: true }) }),
    routes: pairs('route', 'HOST=SERVICE'),
    scale: pairs('scale', 'SERVICE=N'),
    data: flags.all('data').map(path => (path === '' ? '' : resolve(path))),
  }
}

/** `readTags` reads `SERVICE=TAG` words. With `mayEnd`, `SERVICE=` passes too. @throws Failure */
export function readTags(words: readonly string[], { mayEnd = false } = {}): Record<string, string> {
  try {
    return readTagWords(words, { mayEnd })
  } catch (error) {
    throw new Failure(describeFailure(error)!, 2)
  }
}

/** `requireKnownChoices` stops a deploy whose flags the `appd` that has planned it would ignore. */
export function requireKnownChoices(choices: ChoiceChanges, plan: PlanBody & KnownChoices): void {
  const flags = [
    ['trustedProxies', '--trusted-proxy'],
    ['hasAccessLog', '--access-log'],
    ['tags', '--tag'],
    ['autoUpdate', '--auto-update'],
  ] as const
  for (const [name, flag] of flags)
    if (name in choices && !plan.knownChoices?.includes(name))
      throw new Failure(
        `${flag} needs a newer release on the machines; update them first. Nothing was changed`,
      )
}

/** `requireKnownRoutes` stops a deploy whose x-routes the `appd` that has planned it would ignore. */
export function requireKnownRoutes({ compose }: Project, plan: PlanBody & KnownChoices): void {
  if (!plan.knowsFileRoutes && fieldsOf(compose)['x-routes'] !== undefined)
    throw new Failure(
      'x-routes needs a newer release on the machines; update them first. Nothing was changed',
    )
}

/** `requireKnownJobs` stops a deploy whose jobs or hooks the `appd` that has planned it would ignore, or advise to remove. */
export function requireKnownJobs({ compose }: Project, plan: PlanBody & KnownChoices): void {
  const { jobs, services } = fieldsOf(compose)
  const hasAny = Object.values(fieldsOf(services)).some(service => {
    const { pre_start, post_start, pre_stop, deploy } = fieldsOf(service)
    const { replicas, labels } = fieldsOf(deploy)
    return (
      (pre_start ?? post_start ?? pre_stop) !== undefined ||
      (replicas === 0 && 'swarm.cronjob.enable' in fieldsOf(labels))
    )
  })
  if (!plan.knowsJobs && (hasAny || Object.keys(fieldsOf(jobs)).length > 0))
    throw new Failure(
      'jobs and hooks need a newer release on the machines; update them first. Nothing was changed',
    )
}

/** `requireKnownLabels` stops a deploy whose owner would believe its images fresh, while `appd` ignores the label. */
export function requireKnownLabels({ compose }: Project, plan: PlanBody & KnownChoices): void {
  if (plan.knownChoices?.includes('autoUpdate')) return
  for (const [name, service] of Object.entries(fieldsOf(fieldsOf(compose).services))) {
    const label = updateLabelOf(fieldsOf(fieldsOf(service).labels))
    if (label !== undefined)
      throw new Failure(
        `the label ${label} of ${name} needs a newer release on the machines; update them first, or take it out. Nothing was changed`,
      )
  }
}

/** `word` names one file, or several with commas between them. */
async function readCertificateFiles(host: string, word: string): Promise<string> {
  try {
    const files = (await isThere(word)) ? [word] : word.split(',')
    const texts = await Promise.all(files.map(file => textOf(createReadStream(file, { end: PEM_BYTES_MAX }))))
    const { pem, expiresAt } = readCertificate(host, texts.join('\n'))
    if (expiresAt < Date.now()) throw new UserError(`it expired at ${new Date(expiresAt).toISOString()}`)
    return pem
  } catch (error) {
    const why = describeFailure(error)
    if (why === undefined) throw error
    throw new Failure(
      `${error instanceof UserError ? `${word}: ` : ''}${why}; give a valid chain and its key, in one file or as CHAIN,KEY. Nothing was changed`,
    )
  }
}
