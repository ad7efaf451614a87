import { readlink, rename, rm, symlink, unlink } from 'node:fs/promises'
import { posix } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import type { CommandStep, FileStep, UnitStep } from '../../plan/plan.ts'
import { isNetworkUnit, readInstall, type UnitLink, unitFolder } from '../unitpaths.ts'
import { applyFile, lstatIfThere, makeParents } from './files.ts'
import { complaint, locate, readText, type Target } from './machine.ts'

/** `UNIT_FOLDERS` lists the unit directories by precedence (systemd.unit(5), UNIT FILE LOAD PATH). */
const UNIT_FOLDERS = ['/etc/systemd/system', '/run/systemd/system', '/usr/lib/systemd/system']
const ALSO_DEPTH_MAX = 16
const NOWHERE = '/dev/null'
const NEW = '.orlop-new'
const UNIT_NAME = /^[A-Za-z0-9:_.\\-]+(@[A-Za-z0-9:_.\\-]*)?\.[a-z]+$/

/** `Units` writes the unit files of a plan, and then runs the units' commands. */
export class Units {
  readonly #target: Target
  /**
   * `#systemChanged` says whether files of systemd or of systemd-networkd have changed, so that they must be read
   * again.
   */
  #systemChanged = false
  #networkChanged = false
  readonly #enabled: string[] = []
  readonly #disabled: string[] = []

  constructor(target: Target) {
    this.#target = target
  }

  /** Units that were enabled now and were not before. */
  get enabled(): readonly string[] {
    return this.#enabled
  }

  /** Units that were masked or disabled now and were not before. */
  get disabled(): readonly string[] {
    return this.#disabled
  }

  /** `touch` notes that a file of systemd was changed by other means. */
  touch(): void {
    this.#systemChanged = true
  }

  /** Applies a unit step, and returns whether anything changed. */
  async apply(step: UnitStep): Promise<boolean> {
    const { name, content, dropIns, origin } = step
    if (!UNIT_NAME.test(name)) throw new UserError(`invalid unit name '${name}'`)
    const folder = unitFolder(step)
    const path = `${folder}/${name}`
    const file = (path: string, text: string): FileStep => {
      const bytes = Buffer.from(text, 'utf8')
      const content = { kind: 'inline', bytes } as const
      return { kind: 'file', path, content, append: [], mode: 0o644, overwrite: true, origin }
    }
    let changed = false
    if (content !== undefined) changed = await applyFile(file(path, content), undefined, this.#target)
    for (const dropIn of dropIns) {
      if (!/^[^/]+\.conf$/.test(dropIn.name))
        throw new UserError(`${name}: drop-in '${dropIn.name}' must be a file name that ends in .conf`)
      const written = file(`${path}.d/${dropIn.name}`, dropIn.content)
      changed = (await applyFile(written, undefined, this.#target)) || changed
    }
    const isMasked = step.mask === true && (await this.#mask(path))
    if (step.mask === false) changed = (await this.#unmask(path)) || changed
    if (step.enable === true && !isNetworkUnit(name)) changed = (await this.#enable(name, step)) || changed
    const isDisabled = step.enable === false && (await this.#disable(name))
    if (isMasked || isDisabled) {
      this.#disabled.push(name)
      changed = true
    }
    if (changed && isNetworkUnit(name)) this.#networkChanged = true
    else if (changed) this.#systemChanged = true
    return changed
  }

  /**
   * Makes systemd read its files again, if any have changed.
   *
   * @returns one line for each problem
   */
  async reload(): Promise<string[]> {
    const problems: string[] = []
    if (this.#systemChanged) problems.push(...(await this.#systemctl(['daemon-reload'])))
    if (this.#networkChanged) {
      // If systemd-networkd does not run yet, it needs no restart: it reads its files when it starts.
      const state = await this.#target.run('systemctl', ['is-active', '--quiet', 'systemd-networkd.service'])
      if (state.status === 0)
        problems.push(...(await this.#systemctl(['--no-block', 'restart', 'systemd-networkd.service'])))
    }
    return problems
  }

  /**
   * Runs the units' commands in order, without waiting: a unit ordered after this service would deadlock.
   *
   * @returns one line for each problem
   */
  async command(steps: readonly CommandStep[]): Promise<string[]> {
    const problems: string[] = []
    for (let from = 0; from < steps.length;) {
      const { verb } = steps[from]!
      let to = from
      while (steps[to]?.verb === verb) to++
      const units = steps.slice(from, to).map(({ unit }) => unit)
      const together = await this.#systemctl(['--no-block', verb, ...units])
      // One missing unit fails the whole call, so retry the units one by one.
      if (together.length > 0 && units.length > 1)
        for (const unit of units) problems.push(...(await this.#systemctl(['--no-block', verb, unit])))
      else problems.push(...together)
      from = to
    }
    return problems
  }

  /** Starts units without waiting. */
  async start(units: readonly string[]): Promise<string[]> {
    return units.length === 0 ? [] : await this.#systemctl(['--no-block', 'start', ...units])
  }

  async #systemctl(words: readonly string[]): Promise<string[]> {
    const ran = await this.#target.run('systemctl', words)
    return ran.status === 0 ? [] : [`systemctl ${words.join(' ')}: ${complaint(ran)}`]
  }

  async #mask(path: string): Promise<boolean> {
    const place = locate(this.#target, path)
    const there = await lstatIfThere(place)
    if (there?.isSymbolicLink() && (await readlink(place)) === NOWHERE) return false
    if (there?.isDirectory()) throw new UserError(`${path} is a directory and cannot be replaced by a mask`)
    await this.#link({ path, target: NOWHERE })
    return true
  }

  async #unmask(path: string): Promise<boolean> {
    const place = locate(this.#target, path)
    const there = await lstatIfThere(place)
    const masked = there?.isSymbolicLink() ? (await readlink(place)) === NOWHERE : there?.size === 0
    if (!masked) return false
    await unlink(place)
    await syncDirectory(posix.dirname(place))
    return true
  }

  async #enable(name: string, step: UnitStep): Promise<boolean> {
    const base = step.runtime ? '/run/systemd/system' : '/etc/systemd/system'
    const links = await this.#linksOf(name, base)
    if (links.length === 0) {
      this.#target.log(`unit ${name}: has no [Install] section, so enabling it has no effect`)
      return false
    }
    let changed = false
    for (const given of links) {
      // A data disk that local-fs.target requires would end every boot without it in emergency mode.
      const link = { ...given, path: optional(given.path) }
      if (link.path !== given.path) await rm(locate(this.#target, given.path), { force: true })
      const place = locate(this.#target, link.path)
      const there = await lstatIfThere(place)
      if (there?.isSymbolicLink() && (await readlink(place)) === link.target) continue
      if (there !== undefined && !there.isSymbolicLink())
        throw new UserError(`${link.path} is in the way of enabling ${name}`)
      await this.#link(link)
      changed = true
    }
    if (changed) this.#enabled.push(name)
    return changed
  }

  async #disable(name: string): Promise<boolean> {
    let changed = false
    for (const folder of UNIT_FOLDERS.slice(0, 2)) {
      const links = await this.#linksOf(name, folder)
      for (const path of new Set(links.flatMap(link => [link.path, optional(link.path)]))) {
        const place = locate(this.#target, path)
        if (!(await lstatIfThere(place))?.isSymbolicLink()) continue
        await unlink(place)
        await syncDirectory(posix.dirname(place))
        changed = true
      }
    }
    return changed
  }

  /** The links that enabling a unit and those it names makes. */
  async #linksOf(name: string, base: string): Promise<UnitLink[]> {
    const links: UnitLink[] = []
    const seen = new Set<string>()
    let next = [name]
    for (let depth = 0; depth < ALSO_DEPTH_MAX && next.length > 0; depth++) {
      const also: string[] = []
      for (const unit of next) {
        if (seen.has(unit)) continue
        seen.add(unit)
        const file = await this.#find(unit)
        if (file === undefined) {
          if (unit === name) throw new UserError(`unit ${name} cannot be enabled: it has no file`)
          continue
        }
        const install = readInstall(unit, file.text, file.path, base)
        links.push(...install.links)
        also.push(...install.also)
      }
      next = also
    }
    return links
  }

  async #find(unit: string): Promise<{ path: string; text: string } | undefined> {
    const template = unit.replace(/@[^.]*\./, '@.')
    for (const name of new Set([unit, template])) {
      for (const folder of UNIT_FOLDERS) {
        const path = `${folder}/${name}`
        const text = await readText(locate(this.#target, path))
        if (text !== undefined && text !== '') return { path, text }
      }
    }
    return undefined
  }

  async #link({ path, target }: UnitLink): Promise<void> {
    await makeParents(path, this.#target)
    const place = locate(this.#target, path)
    await rm(`${place}${NEW}`, { force: true })
    await symlink(target, `${place}${NEW}`)
    await rename(`${place}${NEW}`, place)
    await syncDirectory(posix.dirname(place))
  }
}

/** `optional` turns the link by which local-fs.target requires a mount into one by which it wants it. */
function optional(link: string): string {
  return link.replace(/\/local-fs\.target\.requires\/(?=[^/]+\.mount$)/, '/local-fs.target.wants/')
}
