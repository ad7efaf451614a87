import { normalName } from '#lib/apps/images/reference.ts'
import type { DeployBody, PlanBody } from '#lib/apps/shapes.ts'
import { type ProjectImage, projectImagesOf } from '#lib/apps/translate/images.ts'
import { fieldsOf } from '#lib/object.ts'
import { type Appd, appPath, isUnknownPath } from './appd.ts'

/** `askDryRun` returns a plan for which no machine pulls an image, and this computer builds none. */
export async function askDryRun(request: DeployBody, appd: Appd): Promise<PlanBody> {
  return await appd
    .lines<PlanBody>(`${appPath(request.project.name)}/dry-run`, request)
    .catch(error => (isUnknownPath(error) ? askOlder(request, appd) : Promise.reject(error)))
}

/** An older appd pulls each image that neither runs nor comes with the request, so the request brings stand-ins. */
async function askOlder(request: DeployBody, appd: Appd): Promise<PlanBody> {
  const { project } = request
  const running = await appd.app(project.name)
  // An app that changes its architecture keeps none of its images.
  const mayChangeArch = Object.values(fieldsOf(fieldsOf(project.compose).services)).some(service => {
    const { platform, deploy } = fieldsOf(service)
    return platform !== undefined || fieldsOf(deploy).placement !== undefined
  })
  const kept = running?.phase === 'running' && !mayChangeArch && !request.pull ? running.services : []
  const isKnown = ({ name, origin, ageMsMax, builders }: ProjectImage): boolean =>
    origin === 'client' ||
    (builders.length === 0 &&
      ageMsMax === Number.POSITIVE_INFINITY &&
      kept.some(({ image }) => normalName(image) === normalName(name)))
  const unknown = projectImagesOf(project).filter(image => !isKnown(image))
  const ask = (arch: PlanBody['arch']): Promise<PlanBody> => {
    const blank = { volumes: [], hasHealthCheck: false, startPeriodMs: 0, ...(arch && { arch }) }
    const standIns = unknown.flatMap(({ name, services }) =>
      services.map(service => [service, { ...blank, reference: name }]),
    )
    const images = { ...Object.fromEntries(standIns), ...request.images }
    return appd.lines(`${appPath(project.name)}/plan`, { ...request, images })
  }
  // Only a plan tells the architecture, which the stand-ins must have.
  const first = await ask(undefined)
  const plan = first.arch === undefined ? first : await ask(first.arch)
  if (unknown.length === 0) return plan
  const names = unknown.map(({ name }) => name).join(', ')
  const note = `a dry run does not pull or build ${names}. This machine's older appd takes each for a new image without volumes`
  return { ...plan, notes: [...plan.notes, note] }
}
