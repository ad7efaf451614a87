// The images of a fake Docker 26 with the classic store, and the registries behind it.

import { hash } from 'node:crypto'
import type { ImageDetails, PullEvent } from '../../../daemons/apps/docker/shapes.ts'

export type Answer = [status: number, body?: unknown]
export interface Account {
  username: string
  password: string
}

const HUB = 'docker.io'
const LIMITED =
  'toomanyrequests: You have reached your pull rate limit. You may increase the limit by authenticating and upgrading'

/** `refusal` is an error of Docker's API. */
export const refusal = (status: number, message: string): Answer => [status, { message }]
const isId = (name: string): boolean => name.startsWith('sha256:')
const isTag = (name: string): boolean => !isId(name) && !name.includes('@')
const hostOf = (name: string): string => /^([^/]*[.:][^/]*|localhost)\//.exec(name)?.[1] ?? HUB
const repositoryOf = (name: string): string =>
  name
    .replace(/@.*/, '')
    .replace(/:[^:/]*$/, '')
    .replace(/^(index\.)?docker\.io\//, '')
    .replace(/^library\/(?=[^/]+$)/, '')

/** `keyOf` returns a name as Docker lists it. Docker ignores the tag beside a digest. */
export function keyOf(name: string): string {
  if (isId(name)) return name
  return repositoryOf(name) + (/@.*/.exec(name)?.[0] ?? /:[^:/]*$/.exec(name)?.[0] ?? ':latest')
}

/** `FakeImages` keeps images by name, as Docker's reference store does. One without a name is kept by its ID. */
export class FakeImages {
  readonly byName = new Map<string, ImageDetails>()
  /** The images that can be pulled. Without an `Id`, it follows from name and content; the digest follows from that. */
  readonly registry = new Map<string, Partial<ImageDetails>>()
  /** By registry, the only account that may read it. Any other registry is public. */
  readonly accounts = new Map<string, Account>()
  /** By registry, what `docker login` has stored for root. Only the command knows these. */
  readonly rootLogins = new Map<string, Account>()
  readonly pulls: string[] = []
  readonly lookups: string[] = []
  /** Each pull fails while this is set. */
  trouble: 'limited' | 'away' | undefined
  /** A registry still serves the digest of an image whose tag has moved on. */
  readonly #published = new Map<string, ImageDetails>()
  readonly #userOf: (id: string) => string | undefined

  /** @param userOf returns the ID of a container, in any state, that has this image */
  constructor(userOf: (id: string) => string | undefined) {
    this.#userOf = userOf
  }

  find(name: string): ImageDetails | undefined {
    return this.byName.get(keyOf(name)) ?? this.byName.values().find(({ Id }) => Id === name)
  }

  /** Gives an image a name. The image that had it stays, if need be without any. */
  name(image: ImageDetails, name: string): void {
    const former = this.byName.get(keyOf(name))
    this.byName.set(keyOf(name), image).delete(image.Id)
    if (former !== undefined && this.#namesOf(former.Id).length === 0) this.byName.set(former.Id, former)
  }

  /** Answers a request below `/images`, but for a pull. */
  answer(line: string, query: URLSearchParams): Answer {
    if (line === 'GET /images/json')
      return [
        200,
        [...new Set(this.byName.values().map(({ Id }) => Id))].map(Id => ({ Id, ...this.#lists(Id) })),
      ]
    const [, method, name = '', verb] = /^(\w+) \/images\/(.+?)(\/json|\/tag)?$/.exec(line) ?? []
    const image = this.find(name)
    if (image === undefined) return refusal(404, `No such image: ${name}`)
    if (method === 'GET' && verb === '/json') return [200, { ...image, ...this.#lists(image.Id) }]
    if (method === 'DELETE') return this.#remove(image, keyOf(name))
    if (method !== 'POST' || verb !== '/tag') return refusal(404, 'page not found')
    if (!/^\w[\w.-]{0,127}$/.test(query.get('tag') ?? '')) return refusal(400, 'invalid tag format')
    this.name(image, `${query.get('repo')}:${query.get('tag')}`)
    return [201]
  }

  /** `POST /auth`. A public registry takes any login. */
  checkLogin({ serveraddress = '', ...login }: Account & { serveraddress?: string }): Answer {
    const host = serveraddress === 'https://index.docker.io/v1/' ? HUB : serveraddress
    if (this.trouble === 'away') return refusal(500, unreachable(host))
    if (this.#admits(host, login)) return [200, { Status: 'Login Succeeded', IdentityToken: '' }]
    return refusal(401, `Get "https://${host}/v2/": ${wrongLogin(login)}`)
  }

  /** `GET /distribution/NAME/json`. Root's logins do not count. */
  lookUp(line: string, header = ''): Answer {
    const key = keyOf(/^GET \/distribution\/(.+)\/json$/.exec(line)![1]!)
    this.lookups.push(key)
    if (this.trouble !== undefined)
      return refusal(500, this.trouble === 'away' ? unreachable(hostOf(key)) : LIMITED)
    const login = loginIn(header)
    if (!this.#admits(hostOf(key), login))
      return refusal(401, login?.username === undefined ? 'no basic auth credentials' : wrongLogin(login))
    const digest = this.#publish().get(key)?.split('@')[1]
    return digest === undefined ? this.#lacks(key) : [200, { Descriptor: { digest } }]
  }

  /** `POST /images/create`. */
  pullByApi(query: URLSearchParams, header = ''): Answer {
    const tag = query.get('tag') ?? ''
    if (tag === '') return refusal(400, 'the fake does not pull all tags of a repository')
    return this.pull(`${query.get('fromImage')}${isId(tag) ? '@' : ':'}${tag}`, loginIn(header))
  }

  /** Pulls as root's `docker pull` does, or with this login. A good answer has the events. */
  pull(name: string, login = this.rootLogins.get(hostOf(keyOf(name)))): Answer {
    this.pulls.push(name)
    const [key, repository] = [keyOf(name), repositoryOf(name)]
    const host = hostOf(key)
    if (this.trouble !== undefined) return refusal(500, this.trouble === 'away' ? unreachable(host) : LIMITED)
    if (!this.#admits(host, login)) {
      const why = login === undefined ? 'no basic auth credentials' : wrongLogin(login)
      return refusal(500, `Head "https://${host}/v2/${repository}/manifests/latest": ${why}`)
    }
    const canonical = this.#publish().get(key) ?? key
    const image = this.#published.get(canonical)
    if (image === undefined) return this.#lacks(key)
    // A pull by digest gives the image no tag.
    this.name(image, canonical)
    this.name(image, key)
    const events: PullEvent[] = [
      { id: key.slice(repository.length + 1), status: `Pulling from ${repository}` },
      ...['Pulling fs layer', 'Download complete', 'Pull complete'].map(status => ({
        id: '0123456789ab',
        status,
      })),
      { status: `Digest: ${canonical.split('@')[1]}` },
      { status: `Status: Downloaded newer image for ${key}` },
    ]
    return [200, events]
  }

  /** The registry drops each image whose tag moves on from now. */
  forget(): void {
    this.#published.clear()
  }

  /** Returns the digest reference of each tag. */
  #publish(): Map<string, string> {
    const tags = new Map<string, string>()
    for (const [tag, content] of this.registry) {
      const { Id = `sha256:${hash('sha256', keyOf(tag) + JSON.stringify(content))}` } = content
      const canonical = `${repositoryOf(tag)}@sha256:${hash('sha256', `manifest of ${Id}`)}`
      const usual = { Os: 'linux', Architecture: 'amd64', Config: {}, RepoDigests: [], Size: 1_000 }
      this.#published.set(canonical, { ...usual, ...content, Id })
      tags.set(keyOf(tag), canonical)
    }
    return tags
  }

  /** Docker Hub does not tell a repository that is missing from one that is private. */
  #lacks(key: string): Answer {
    const repository = repositoryOf(key)
    if (hostOf(key) !== HUB || this.#published.keys().some(one => repositoryOf(one) === repository))
      return refusal(404, `manifest for ${key} not found: manifest unknown: manifest unknown`)
    return refusal(
      404,
      `pull access denied for ${repository}, repository does not exist or may require 'docker login': denied: requested access to the resource is denied`,
    )
  }

  #admits(host: string, login: Account | undefined): boolean {
    const account = this.accounts.get(host)
    return (
      account === undefined || (account.username === login?.username && account.password === login.password)
    )
  }

  /**
   * A container protects only an image's last name, where a tag and the digests of its repository count as one. So
   * the digest of a running container can be lost, and it goes with the last tag of its repository.
   */
  #remove({ Id }: ImageDetails, key: string): Answer {
    const names = this.#namesOf(Id)
    const isSingle = names.filter(isTag).length <= 1 && new Set(names.map(repositoryOf)).size <= 1
    const container = this.#userOf(Id)
    if (isId(key) && !isSingle)
      return refusal(
        409,
        `conflict: unable to delete ${Id} (must be forced) - image is referenced in multiple repositories`,
      )
    if (isSingle && container !== undefined)
      return refusal(
        409,
        `conflict: unable to remove repository reference "${key}" (must force) - container ${container} is using its referenced image ${Id}`,
      )
    const siblings = names.filter(name => repositoryOf(name) === repositoryOf(key))
    const isLastTag = isTag(key) && siblings.filter(isTag).length === 1
    const gone = isId(key) ? [key, ...names] : isLastTag ? siblings : [key]
    for (const name of gone) this.byName.delete(name)
    return [200, gone.map(Untagged => ({ Untagged }))]
  }

  #namesOf(id: string): string[] {
    return [...this.byName].flatMap(([name, { Id }]) => (Id === id && !isId(name) ? name : []))
  }

  #lists(id: string): { RepoTags: string[]; RepoDigests: string[] } {
    const names = this.#namesOf(id).sort()
    return { RepoTags: names.filter(isTag), RepoDigests: names.filter(name => !isTag(name)) }
  }
}

/** Docker takes a header that it cannot decode, as one without its padding, for no login. */
function loginIn(header: string): Account | undefined {
  const isPadded = /^[\w-]+={0,2}$/.test(header) && header.length % 4 === 0
  return isPadded ? JSON.parse(`${Buffer.from(header, 'base64url')}`) : undefined
}

function unreachable(host: string): string {
  return `Get "https://${host}/v2/": dial tcp: lookup ${host}: no such host`
}

/** The registry is a careless one, which quotes the password. */
function wrongLogin({ username, password }: Account): string {
  return `unauthorized: incorrect username or password (${username}, ${password})`
}
