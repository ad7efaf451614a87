import { posix } from 'node:path'
import { containersOf } from './containers.ts'
import { Field } from './field.ts'
import { cleanPath, isMachinePath } from './paths.ts'
import { Report } from './report.ts'

/* The things that `translate` needs to be told. A wrong shape is passed over here, and refused there. */

export interface ImageNeed {
  service: string
  /** `''` for a service that only has `build`. */
  name: string
  isBuilt: boolean
  pullPolicy: string
}

/** `imagesOf` returns the image of each service, job and step. */
export function imagesOf(compose: unknown): ImageNeed[] {
  return containersOf(compose, new Report()).map(({ name: service, field }) => ({
    service,
    name: field.get('image').text(),
    isBuilt: !field.get('build').isEmpty,
    pullPolicy: field.get('pull_policy').text(),
  }))
}

/** `dockerfilesOf` returns, by service, the Dockerfile on the client that a build needs. A remote context has none. */
export function dockerfilesOf(compose: unknown): Map<string, string> {
  const paths = new Map<string, string>()
  for (const { name: service, field } of containersOf(compose, new Report())) {
    const build = field.get('build')
    const [context, file] = [build.get('context').text(), build.get('dockerfile').text() || 'Dockerfile']
    if (!context.startsWith('/') || !build.get('dockerfile_inline').isEmpty) continue
    paths.set(service, posix.resolve(context, file))
  }
  return paths
}

/** `sourcesOf` returns the paths and variables that the client must look at, for a project in this folder. */
export function sourcesOf(compose: unknown, folder = '/'): { paths: string[]; variables: string[] } {
  const file = new Field(compose, '', new Report())
  const containers = containersOf(compose, new Report())
  const usesOf = (key: string) => containers.flatMap(({ field }) => field.get(key).list())
  const paths = new Set<string>()
  const variables = new Set<string>()
  for (const mount of usesOf('volumes')) {
    const path = mount.get('type').text() === 'bind' ? cleanPath(mount.get('source').text()) : undefined
    if (path !== undefined && !isMachinePath(path, folder)) paths.add(path)
  }
  for (const kind of ['secrets', 'configs']) {
    const used = new Set(usesOf(kind).map(use => use.get('source').text()))
    for (const [name, definition] of file.get(kind).entries()) {
      if (!used.has(name)) continue
      const path = cleanPath(definition.get('file').text())
      if (path !== undefined) paths.add(path)
      if (!definition.get('environment').isEmpty) variables.add(definition.get('environment').text())
    }
  }
  return { paths: [...paths], variables: [...variables] }
}
