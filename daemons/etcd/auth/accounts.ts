import { Failure, type MemberService } from '../member/service.ts'
import { KEY_EXISTS, KEY_NOT_FOUND, StoreError } from '../store/errors.ts'
import type { Event } from '../store/event.ts'
import type { Operation } from '../store/operation.ts'
import { AUTH_PREFIX } from '../store/path.ts'
import { AuthError, GUEST, GUEST_ROLE, ROOT, ROOT_ROLE, type Role, rolesOf, type User } from './rules.ts'
import { isTexts } from './shapes.ts'

/** `Outcome` is the error of a change, or undefined on success. */
export type Outcome = AuthError | Failure | StoreError | undefined

const USERS = `${AUTH_PREFIX}/users`
const ROLES = `${AUTH_PREFIX}/roles`
const ENABLED = `${AUTH_PREFIX}/enabled`

/**
 * `Accounts` keeps users and roles in the store, as the original does: as JSON below `/2`, in folders that the first
 * change creates. They are therefore replicated like any key, and changes to them advance the index.
 */
export class Accounts {
  readonly #service: MemberService

  constructor(service: MemberService) {
    this.#service = service
  }

  /**
   * `isEnabled` says whether authentication is on. Looked up for every request, as another member may have changed it.
   */
  get isEnabled(): boolean {
    return this.#find(ENABLED)?.value === 'true'
  }

  /** A user with all its roles. */
  user(name: string): User | undefined {
    const text = this.#find(`${USERS}/${name}`)?.value
    if (text === undefined) return undefined
    const stored = JSON.parse(text) as User
    const user = { ...stored, roles: storedList(stored.roles) }
    return { ...user, roles: user.user === ROOT ? rolesOf(user) : user.roles }
  }

  role(name: string): Role | undefined {
    if (name === ROOT) return ROOT_ROLE
    const text = this.#find(`${ROLES}/${name}`)?.value
    if (text === undefined) return undefined
    const {
      role,
      permissions: { kv },
    } = JSON.parse(text) as Role
    return { role, permissions: { kv: { read: storedList(kv.read), write: storedList(kv.write) } } }
  }

  /** Names of the users, sorted. */
  userNames(): string[] {
    return this.#names(USERS)
  }

  /** Names of the roles, sorted; root is always among them. */
  roleNames(): string[] {
    return [...new Set([...this.#names(ROLES), ROOT])].toSorted()
  }

  async addUser(user: User): Promise<Outcome> {
    const made = await this.#create(`${USERS}/${user.user}`, user)
    return isCode(made, KEY_EXISTS) ? new AuthError(409, `User ${user.user} already exists.`) : made
  }

  async putUser(user: User): Promise<Outcome> {
    return await this.#update(`${USERS}/${user.user}`, JSON.stringify(user))
  }

  async removeUser(name: string): Promise<Outcome> {
    if (this.isEnabled && name === ROOT)
      return new AuthError(403, 'Cannot delete root user while auth is enabled.')
    const gone = await this.#remove(`${USERS}/${name}`)
    return isCode(gone, KEY_NOT_FOUND) ? new AuthError(404, `User ${name} does not exist`) : gone
  }

  async addRole(role: Role): Promise<Outcome> {
    if (role.role === ROOT) return isRootRole()
    const made = await this.#create(`${ROLES}/${role.role}`, role)
    return isCode(made, KEY_EXISTS) ? new AuthError(409, `Role ${role.role} already exists.`) : made
  }

  async putRole(role: Role): Promise<Outcome> {
    return await this.#update(`${ROLES}/${role.role}`, JSON.stringify(role))
  }

  async removeRole(name: string): Promise<Outcome> {
    if (name === ROOT) return isRootRole()
    const gone = await this.#remove(`${ROLES}/${name}`)
    return isCode(gone, KEY_NOT_FOUND) ? new AuthError(404, `Role ${name} doesn't exist.`) : gone
  }

  async enable(): Promise<Outcome> {
    if (this.isEnabled) return new AuthError(409, 'already enabled')
    await this.#prepare()
    if (this.user(ROOT) === undefined) return new AuthError(409, 'No root user available, please create one')
    if (this.role(GUEST) === undefined) {
      const made = await this.addRole(GUEST_ROLE)
      if (made !== undefined && !(made instanceof AuthError)) return made
    }
    return await this.#update(ENABLED, 'true')
  }

  async disable(): Promise<Outcome> {
    if (!this.isEnabled) return new AuthError(409, 'already disabled')
    return await this.#update(ENABLED, 'false')
  }

  /** `#prepare` makes the folders that are missing. The store is asked each time, since an earlier write may have failed. */
  async #prepare(): Promise<void> {
    for (const path of [AUTH_PREFIX, USERS, ROLES]) await this.#make(path, true, '')
    await this.#make(ENABLED, false, 'false')
  }

  async #create(path: string, content: object): Promise<Outcome> {
    await this.#prepare()
    return await this.#make(path, false, JSON.stringify(content))
  }

  async #make(path: string, dir: boolean, value: string): Promise<Outcome> {
    if (this.#find(path) !== undefined) return new StoreError(KEY_EXISTS, path, this.#service.store.index)
    return await this.#change({ type: 'create', path, dir, value, expiresAtMs: 0, unique: false })
  }

  async #update(path: string, value: string): Promise<Outcome> {
    return await this.#change({ type: 'update', path, value, expiresAtMs: 0, refresh: false })
  }

  async #remove(path: string): Promise<Outcome> {
    await this.#prepare()
    return await this.#change({ type: 'delete', path, dir: false, recursive: false })
  }

  async #change(operation: Operation): Promise<Outcome> {
    const result = await new Promise<Event | StoreError | Failure | undefined>(done =>
      this.#service.write(operation, done),
    )
    return result instanceof StoreError || result instanceof Failure ? result : undefined
  }

  #find(path: string) {
    return this.#service.store.state.tree.find(path)
  }

  #names(path: string): string[] {
    return [...(this.#find(path)?.children?.keys() ?? [])].toSorted()
  }
}

function isRootRole(): AuthError {
  return new AuthError(403, 'Cannot modify role root: is root role.')
}

function isCode(outcome: Outcome, code: number): boolean {
  return outcome instanceof StoreError && outcome.code === code
}

/** The first release stored lists without checking them. A malformed one permits nothing. */
function storedList(value: unknown): string[] | null {
  return isTexts(value) ? value : null
}
