import { createReadStream } from 'node:fs'
import { resolve } from 'node:path'
import { packSeeds } from '#lib/apps/archive/host/pack.ts'
import { readManifest } from '#lib/apps/archive/read.ts'
import type { Seed } from '#lib/apps/head.ts'
import { applyTags } from '#lib/apps/plan/tags.ts'
import type { ChoiceChanges, Project } from '#lib/apps/project.ts'
import type { AppBody, DeployBody, PlanBody, UploadBody } from '#lib/apps/shapes.ts'
import { applyChoices, NO_CHOICES } from '#lib/apps/translate/choices.ts'
import { portLines, printOf, unitsText } from '#lib/apps/translate/print.ts'
import { translate } from '#lib/apps/translate/translate.ts'
import { fieldsOf } from '#lib/object.ts'
import { DEFAULT_SETTINGS } from '../../../mesh/client.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { jsonText, linesText, OLDER_APPD, planLines } from '../text.ts'
import { type Appd, appPath } from './appd.ts'
import {
  readChoices,
  requireKnownChoices,
  requireKnownJobs,
  requireKnownLabels,
  requireKnownRoutes,
} from './choices.ts'
import { askDryRun } from './dry-run.ts'
import { authorOf, begin, confirm, follow, requireTerminal, whenAvailable } from './follow.ts'
import { type Gathered, OwnImages } from './images.ts'
import { readProject } from './project.ts'

/** `deploy` runs `fleetctl deploy`. */
export async function deploy(context: Context, appd: Appd): Promise<number> {
  const { flags, words, io } = context
  const [home, restore] = [flags.text('home'), flags.text('restore')]
  const choices = await checkFlags(context)
  const read = await readProject(
    {
      files: [...flags.all('file'), ...words],
      name: flags.text('project-name') || undefined,
      profiles: flags.all('profile'),
      envFiles: flags.all('env-file'),
    },
    io.env,
  )
  const { project, warnings } = read
  io.err(linesText(warnings))
  if (flags.on('print')) return print(project, choices, context)

  const body: DeployBody = {
    project,
    choices,
    pull: flags.on('pull'),
    ...pathFlags(flags),
    ...(flags.given('abandon') && { abandon: [...flags.all('abandon')] }),
    ...(flags.given('share') && { share: [...flags.all('share')] }),
    ...(home !== '' && { home }),
    ...(flags.on('no-backup') && { skipsBackup: true }),
    ...(flags.on('empty') && { start: 'empty' }),
    ...(restore !== '' && { start: 'restore', archive: await readManifest(createReadStream(restore)) }),
  }
  await using own = new OwnImages(io)
  const ask = (request: DeployBody) =>
    whenAvailable(
      () =>
        flags.on('dry-run')
          ? askDryRun(request, appd)
          : appd.lines<PlanBody>(`${appPath(project.name)}/plan`, request),
      io,
    )
  const plan = await planWithImages(body, ask, ({ unsent, wanted, arch }) =>
    own.gather(read, unsent, wanted, arch),
  )
  requireKnownChoices(choices, plan)
  requireKnownRoutes(project, plan)
  requireKnownJobs(project, plan)
  requireKnownLabels(project, plan)
  if (plan.warning !== undefined) io.err(linesText([plan.warning]))
  if (plan.refusals.length > 0) {
    io.err(linesText([...plan.refusals, 'Nothing was changed.']))
    return 1
  }
  if (plan.changes.length === 0) {
    io.out(linesText([`${plan.app}: nothing to do`, ...(plan.reminders ?? []).map(note => `note: ${note}`)]))
    return 0
  }
  const notes = [...plan.notes, ...(!plan.knowsFirewall && hasPorts(project) ? [OLDER_APPD] : [])]
  io.out(linesText([...planLines(plan), ...notes.map(note => `note: ${note}`)]))
  if (flags.on('dry-run')) return 0
  await confirm(context, 'Deploy?')
  await own.send(appd, plan.images)
  const seed = await upload(plan, context, appd)
  const { index, images } = plan
  const by = authorOf(io)
  const send = () => appd.lines<AppBody>(`${appPath(plan.app)}/deploy`, { ...body, index, images, seed, by })
  return await follow(appd, await begin(plan.app, send, io), context)
}

function hasPorts({ compose }: Project): boolean {
  return Object.values(fieldsOf(fieldsOf(compose).services)).some(one => fieldsOf(one).ports !== undefined)
}

/** `planWithImages` builds nothing while the cluster has another reason to refuse. */
async function planWithImages(
  body: DeployBody,
  ask: (request: DeployBody) => Promise<PlanBody>,
  gather: (first: PlanBody) => Promise<Gathered>,
): Promise<PlanBody> {
  const first = await ask(body)
  // A machine that is not updated yet asks for none.
  const asked = Object.values(first.unsent ?? {})
  if (asked.length === 0) return first
  const others = first.refusals.filter(line => !asked.includes(line))
  if (others.length > 0) return { ...first, refusals: others }
  const { images, refusals, notes } = await gather(first)
  if (refusals.length > 0) return { ...first, refusals }
  const second = await ask({ ...body, images: { ...first.images, ...images } })
  // The second plan asks no registry, so only the first knows their answers.
  return { ...second, notes: [...notes, ...second.notes], reminders: [...notes, ...(second.reminders ?? [])] }
}

async function checkFlags(context: Context): Promise<ChoiceChanges> {
  const { flags } = context
  // An unset variable in a script must not turn into another app, or into a deploy without its data.
  for (const name of ['project-name', 'home', 'restore'])
    if (flags.given(name) && flags.text(name) === '') throw new Failure(`--${name} has an empty value`, 2)
  for (const name of ['send', 'empty-data', 'abandon', 'share'])
    if (flags.all(name).includes('')) throw new Failure(`--${name} has an empty value`, 2)
  const both = pathFlags(flags).emptyData?.find(path =>
    flags.all('data').some(other => other !== '' && resolve(other) === path),
  )
  if (both !== undefined) throw new Failure(`--data and --empty-data both name ${both}; choose one`, 2)
  const starts = [flags.given('restore') && '--restore', flags.on('empty') && '--empty'].filter(Boolean)
  if (starts.length > 1) throw new Failure('--restore and --empty exclude each other', 2)
  if (starts.length > 0 && flags.text('home') === '')
    throw new Failure(`${starts[0]} needs --home MACHINE`, 2)
  if (flags.on('json') && !flags.on('print'))
    throw new Failure('--json needs --print; see also fleetctl apps --json', 2)
  const choices = await readChoices(context)
  if (!flags.on('print') && !flags.on('dry-run')) requireTerminal(context)
  return choices
}

function pathFlags(flags: Context['flags']): Pick<DeployBody, 'send' | 'emptyData'> {
  const paths = (name: string): string[] => flags.all(name).map(path => resolve(path))
  return {
    ...(flags.given('send') && { send: paths('send') }),
    ...(flags.given('empty-data') && { emptyData: paths('empty-data') }),
  }
}

function print(project: Project, changes: ChoiceChanges, { flags, io }: Context): number {
  const choices = applyChoices(NO_CHOICES, changes)
  const tagged = applyTags(project, changes.tags)
  if (tagged.refusals.length > 0) {
    io.err(linesText(tagged.refusals))
    return 1
  }
  const input = {
    project: tagged.project,
    choices,
    number: 1,
    dataPaths: [],
    images: {},
    ...pathFlags(flags),
  }
  const printed = printOf(translate(input), DEFAULT_SETTINGS.ports)
  io.out(flags.on('json') ? jsonText(printed) : unitsText(printed))
  const notes = [...printed.notes, ...portLines(printed)]
  io.err(linesText([...notes.map(note => `note: ${note}`), ...printed.refusals]))
  return printed.refusals.length === 0 ? 0 : 1
}

/** `upload` sends the archive that new data starts with, to the home if that is known. */
async function upload(plan: PlanBody, { flags, io }: Context, appd: Appd): Promise<Seed | undefined> {
  const [home, restore] = [flags.text('home'), flags.text('restore')]
  const isRestore = restore !== ''
  if (!isRestore && plan.seeds.length === 0) return undefined
  io.out(linesText([`sending ${isRestore ? restore : plan.seeds.map(({ source }) => source).join(', ')}`]))
  const bytes = isRestore
    ? createReadStream(restore)
    : packSeeds(plan.app, plan.seeds, line => io.err(`note: ${line}\n`))
  const query = home === '' ? '' : `?machine=${encodeURIComponent(home)}`
  return { ...(await appd.json<UploadBody>('POST', `/v1/uploads${query}`, bytes)), isRestore }
}
