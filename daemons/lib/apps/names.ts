/** `Instance` holds the parts of a unit's name, `APP.SERVICE.rN@I.service`. */
export interface Instance {
  app: string
  service: string
  since: number
  /** From 1. */
  index: number
}

export const NAME_BYTES_MAX = 40
/** A service's name is a label of DNS. Real projects come close to its limit. */
export const SERVICE_BYTES_MAX = 63
/** The units of a job's runs have numbers from this one on, far above those of instances and their stand-ins. */
export const FIRST_RUN_INDEX = 1001
/** This global unit keeps `appd` running on every machine while an app is deployed. */
export const APPS_UNIT = 'apps.service'

const APP = /^[a-z0-9][a-z0-9_-]*$/
const SERVICE = /^[A-Za-z0-9][A-Za-z0-9._-]*$/
const UNIT = /^([^.]+)\.(.+)\.r([1-9]\d{0,8})@([1-9]\d{0,3})\.service$/

/** `isAppName` excludes `unit` and `machine`, which have their own meaning in the mesh's names. */
export function isAppName(name: string): boolean {
  return APP.test(name) && name.length <= NAME_BYTES_MAX && name !== 'unit' && name !== 'machine'
}

/** `isServiceName` tells whether a name can stand in a unit's name as it is. */
export function isServiceName(name: string): boolean {
  return SERVICE.test(name) && name.length <= SERVICE_BYTES_MAX
}

/** `unitName` returns the name of an instance's unit. */
export function unitName({ app, service, since, index }: Instance): string {
  return `${app}.${service}.r${since}@${index}.service`
}

/** `containerName` returns the name that the unit calls `%p.%i`. */
export function containerName({ app, service, since, index }: Instance): string {
  return `${app}.${service}.r${since}.${index}`
}

/** `instanceOf` takes a unit's name apart, and returns undefined for a unit of no app. */
export function instanceOf(unit: string): Instance | undefined {
  const [, app = '', service = '', since, index] = UNIT.exec(unit) ?? []
  if (!isAppName(app) || !isServiceName(service)) return undefined
  return { app, service, since: Number(since), index: Number(index) }
}

/** `unitOfContainer` reverses `containerName`, and returns undefined for a container that is not an instance. */
export function unitOfContainer(name: string): string | undefined {
  const unit = `${name.replace(/\.(\d+)$/, '@$1')}.service`
  return instanceOf(unit) && unit
}

/** `homeUnit` names the unit by which fleet keeps an app's services with data on one machine. */
export function homeUnit(app: string): string {
  return `${app}.home.service`
}

/** `isUnitOfApps` tells whether a name is one that a deploy gives to its units. */
export function isUnitOfApps(unit: string): boolean {
  return unit === APPS_UNIT || unit === homeUnit(unit.split('.')[0]!) || instanceOf(unit) !== undefined
}

/** `filesFolder` returns where a service's sent files lie. Each mount is an entry named by its index. */
export function filesFolder({ app, service, since }: Omit<Instance, 'index'>): string {
  return `/run/apps/${app}/files/${service}.r${since}`
}

/** `dataFolder` returns where the home keeps the data of an app that is not a volume. */
export function dataFolder(app: string): string {
  return `/var/lib/apps/${app}`
}
